package reconcile

import (
	"reflect"
	"testing"

	"github.com/fairlead/fairlead/control/command"
)

func TestJudgePurge(t *testing.T) {
	type names = []command.AgentName
	said := func(name command.AgentName, purged bool, members ...command.AgentName) PurgeAnswer {
		a := PurgeAnswer{Purged: purged, Members: members}
		a.Agent.Name, a.Agent.LogOpen = name, true
		return a
	}
	for name, c := range map[string]struct {
		answers []PurgeAnswer
		done    bool
		former  names
	}{
		"all": {
			answers: []PurgeAnswer{said("a", true, "a", "b"), said("b", true)}, done: true,
		},
		"no leader": {answers: []PurgeAnswer{said("a", true), said("b", true)}},
		"one is not purged": {
			answers: []PurgeAnswer{said("a", true, "a", "b"), said("b", false)},
		},
		"one has no record": {answers: []PurgeAnswer{said("a", true, "a", "b")}},
		"an old leader's few": {
			answers: []PurgeAnswer{said("a", true, "a"), said("b", true, "a", "b", "c")},
		},
		"one was removed": {
			answers: []PurgeAnswer{said("a", true, "a"), said("b", false)}, done: true,
			former: names{"b"},
		},
	} {
		p := JudgePurge(c.answers)
		if p.Done() != c.done || !reflect.DeepEqual(p.Former, c.former) {
			t.Errorf("%s: %+v", name, p)
		}
	}
}
