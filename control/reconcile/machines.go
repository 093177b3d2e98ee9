package reconcile

import "github.com/fairlead/fairlead/control/command"

// CriticalMachine returns a machine that runs several of a group's voters and whose loss would
// leave no majority, along with those voters. It returns "" if there is no such machine.
func (o Observed) CriticalMachine(voters []command.AgentName) (string, []command.AgentName) {
	byMachine := map[string][]command.AgentName{}
	for _, voter := range voters {
		machine := o.Agents[voter].Machine
		byMachine[machine] = append(byMachine[machine], voter)
	}

	majority := len(voters)/2 + 1
	for _, voter := range voters {
		machine := o.Agents[voter].Machine
		together := byMachine[machine]
		if machine != "" && len(together) > 1 && len(voters)-len(together) < majority {
			return machine, together
		}
	}
	return "", nil
}
