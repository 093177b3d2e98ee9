package reconcile

import (
	"strconv"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/control/command"
)

func TestCriticalMachine(t *testing.T) {
	for machines, want := range map[string]string{
		"a": "", "a,b": "", "a,b,c": "", ",,a": "", "a,a,b,b,c": "",
		"b,a,a": "a", "a,,a": "a", "a,a,b,c": "a", "a,b,a,b,b": "b",
	} {
		observed := Observed{Agents: map[command.AgentName]Seen{}}
		var voters []command.AgentName
		for i, machine := range strings.Split(machines, ",") {
			name := command.AgentName(strconv.Itoa(i))
			observed.Agents[name] = Seen{Machine: machine}
			voters = append(voters, name)
		}
		if got, _ := observed.CriticalMachine(voters); got != want {
			t.Errorf("voters on %s: got %q, want %q", machines, got, want)
		}
	}
}
