package reconcile

import (
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestScripts runs the scripts in testdata. The commands are:
//
//	cell NAME [kind=dedicated] [replicas=N] [compute=SLOTS] [label=KEY:VALUE] [groups=G hand=H]
//	update CELL compute=SLOTS       change its record
//	pin|unpin CELL                  record whether it may have pinned workers
//	delete CELL
//	phase CELL open|cordoned|draining
//	voters CELL NAME...             the voters that remain after an operator's command
//	agents NAME... of=CELL          register agents, which are up from then on; without of= they
//	                                are gateways
//	moved NAME ADDRESS              an agent's log has another address
//	up NAME... [log=open] [leads=TERM]
//	hung NAME...                    they register, but ignore requests
//	down NAME...                    they stop registering
//	tenant NAME... [compute=SLOTS] [require=KEY:VALUE] [only=CELL]
//	evacuate CELL                   cordon the cell and move its tenants
//	whales auto                     whales are moved automatically
//	autopilot off|propose|on        set the mode
//	survey                          the autopilot's view
//	migrate TENANT to=CELL          an operator starts a migration
//	demand CELL [hours=N] TENANT:SLOTS...
//	                                in each of the last hours
//	advance TENANT to=STATE         advance its migration by the shortest path
//	moves                           print the migrations that placement sees
//	time D                          advance the time; running agents register
//	leader                          another control agent leads, and has seen no agent
//	step                            print the next actions
//	do                              print the next actions and carry them out
//	standing CELL
func TestScripts(t *testing.T) {
	testenv.RunScripts(t, func(t *testing.T) testenv.Interpreter {
		c := newCluster(t)
		run := func(command string) string { return c.command(t, command) }
		return func(b testenv.Block) string { return b.Run(run) }
	})
}
