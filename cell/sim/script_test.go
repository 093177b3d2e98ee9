package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestScripts runs the scripts in testdata. Each block has one command. The commands are:
//
//	scenario                        the YAML that follows is the scenario from now on; prints how
//	                                many jobs it has
//	run POLICY                      simulates it, and prints each job in the order of the starts:
//	                                when, on which slot, whose and which, and its wait
//	order POLICY                    simulates it, and prints the tenants of the jobs in the order
//	                                of their starts
func TestScripts(t *testing.T) {
	testenv.RunScripts(t, func(t *testing.T) testenv.Interpreter {
		s := &script{t: t}
		return func(b testenv.Block) string { return s.run(strings.Join(b.Commands, "\n")) }
	})
}

// script is the state of a running script.
type script struct {
	t        *testing.T
	scenario *sim.Scenario
}

func (s *script) run(command string) string {
	head, rest, _ := strings.Cut(command, "\n")
	name, policy, _ := strings.Cut(head, " ")
	if name == "scenario" {
		scenario, err := sim.LoadSeeded("script", []byte(rest), nil, nil)
		if err != nil {
			return err.Error()
		}
		s.scenario = scenario
		return fmt.Sprintf("%d jobs on %d slots", len(scenario.Jobs), scenario.Slots())
	}
	run := simulate(s.t, s.scenario, policy)
	lines := started(run)
	switch name {
	case "run":
		return strings.Join(lines, "\n")
	case "order":
		var tenants []string
		for _, l := range lines {
			if f := strings.Fields(l); len(f) > 3 {
				tenants = append(tenants, f[3])
			}
		}
		return strings.Join(tenants, " ")
	default:
		return "no such command: " + name
	}
}

// started describes every attempt in the order of the starts, and then the jobs that never started.
func started(run *sim.Run) []string {
	type attempt struct {
		sim.Attempt
		says string
	}
	var all []attempt
	var never []string
	for i := range run.Records {
		switch r := &run.Records[i]; r.State {
		case sim.StateCompleted, sim.StateRunning:
			a := sim.Attempt{Job: r.Job, Start: r.Start, End: r.End, Slot: r.Slot}
			all = append(all, attempt{a, fmt.Sprintf("waited %v", r.Wait())})
		case sim.StateWaiting, sim.StateRejected, sim.StateExpired:
			never = append(never, fmt.Sprintf("never %s %d %v", r.Job.Tenant, r.Job.ID, r.State))
		}
	}
	for _, a := range run.Revoked {
		all = append(all, attempt{a, fmt.Sprintf("taken back at %v", a.End)})
	}
	slices.SortFunc(all, func(a, b attempt) int {
		if a.Start != b.Start {
			return int(a.Start - b.Start)
		}
		return int(a.Slot - b.Slot)
	})
	var out []string
	for _, a := range all {
		out = append(out,
			fmt.Sprintf("%v slot %d %s %d %s", a.Start, a.Slot, a.Job.Tenant, a.Job.ID, a.says))
	}
	return append(out, never...)
}
