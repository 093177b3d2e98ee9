package reconcile

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/control/command"
)

// An outdated member leaves only if that costs its group no vote, and returns once it is upgraded.
func TestOutdatedMembers(t *testing.T) {
	cfg := DefaultConfig()
	long := cfg.SeenMax + time.Second
	for name, test := range map[string]struct {
		change func(g *Group)
		want   CureKind
	}{
		"a running voter":     {func(*Group) {}, CureNone},
		"a restarting voter":  {func(g *Group) { g.Members[2].Down = cfg.SeenMax }, CureWait},
		"a dead voter":        {func(g *Group) { g.Members[2].Down = long }, CureRemove},
		"a non-voter":         {func(g *Group) { g.Members[2].Voter = false }, CureRemove},
		"a removed agent":     {func(g *Group) { g.Members = g.Members[:2] }, CureWait},
		"an upgraded agent":   {func(g *Group) { g.Members, g.Outdated = g.Members[:2], nil }, CureAdd},
		"a dead upgraded one": {func(g *Group) { g.Members[2].Down, g.Outdated = long, nil }, CureWait},
		"no majority": {
			func(g *Group) { g.Members[1].Down, g.Members[2].Down = long, long }, CureWait,
		},
	} {
		w := newGroupModel()
		third := w.group.Members[2].Name
		w.group.Outdated = []command.AgentName{third}
		test.change(&w.group)

		cure := Heal(w.state.View(), w.seen, w.group, w.now, cfg)
		if cure.Kind != test.want || (cure.Kind > CureWait && cure.Member.Name != third) {
			t.Errorf("%s: the cure is %+v, want the kind %d", name, cure, test.want)
		}
	}
}
