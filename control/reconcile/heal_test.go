package reconcile

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// groupModel is a model of the control plane's Raft group and its agents.
type groupModel struct {
	state   *state.State
	now     cell.Instant
	seen    Observed
	group   Group
	running map[command.AgentName]Seen
	serial  int
}

func newGroupModel() *groupModel {
	w := &groupModel{
		state: state.New(), now: cell.Instant(time.Hour), group: Group{Wanted: 3},
		seen: Observed{Agents: map[command.AgentName]Seen{}}, running: map[command.AgentName]Seen{},
	}
	for range 3 {
		name := w.start(command.RoleControl, Seen{LogOpen: true})
		w.group.Members = append(w.group.Members, Member{
			Name: name, Address: string(name) + ":1", Voter: true,
		})
	}
	return w
}

func (w *groupModel) apply(c command.Command) {
	if r := w.state.Apply(w.state.Index()+1, c); r.Refused != nil {
		panic(r.Refused)
	}
}

func (w *groupModel) start(role command.Role, seen Seen) command.AgentName {
	w.serial++
	name := command.AgentName(fmt.Sprint("agent-", w.serial))
	w.apply(command.RegisterAgent{Time: w.now, Agent: command.Agent{
		Name: name, Role: role, RaftAddress: string(name) + ":1", FeatureLevelMax: cell.LevelMin,
	}})
	seen.At = w.now
	w.running[name], w.seen.Agents[name] = seen, seen
	return name
}

func (w *groupModel) empty(name command.AgentName) {
	w.serial++
	w.running[name] = Seen{Incarnation: fmt.Sprint(w.serial)}
}

// step advances the clock and performs one repair.
func (w *groupModel) step(t *rapid.T) Cure {
	const tick = 5 * time.Second
	cfg := DefaultConfig()
	cfg.ReplaceAfter = time.Minute
	w.now = w.now.Add(tick)
	for i := range w.group.Members {
		m := &w.group.Members[i]
		m.Down, m.CaughtUp = m.Down+tick, false
		if seen, up := w.running[m.Name]; up && seen.Incarnation == m.Incarnation {
			m.Down, m.CaughtUp, seen.LogOpen = 0, seen.LogOpen, true
			w.running[m.Name] = seen
		}
	}
	for name, seen := range w.running {
		seen.At = w.now
		w.seen.Agents[name] = seen
	}
	cure := Heal(w.state.View(), w.seen, w.group, w.now, cfg)
	m := cure.Member
	at := slices.IndexFunc(w.group.Members, func(x Member) bool { return x.Name == m.Name })
	voters := healing{group: w.group}.count(func(m Member) bool { return m.Voter })
	if cure.Kind > CureWait && w.group.Responding() <= voters/2 {
		t.Fatalf("%+v without a majority in %+v", cure, w.group)
	}
	switch cure.Kind {
	case CureNone, CureWait:
	case CureAssign:
		w.apply(command.AssignStandbys{Names: []command.AgentName{m.Name}, Time: w.now})
		w.empty(m.Name)
	case CureAdd:
		if at >= 0 || voters < len(w.group.Members) {
			t.Fatalf("%+v is a second change in %+v", cure, w.group)
		}
		w.group.Members = append(w.group.Members, m)
	case CurePromote:
		if !w.running[m.Name].LogOpen {
			t.Fatalf("%+v promotes an empty replica", cure)
		}
		w.group.Members[at].Voter = true
	case CureRemove:
		_, wiped := w.running[m.Name]
		if m.Down == 0 || !wiped && (m.Down < cfg.ReplaceAfter || m.Voter && voters <= 3) {
			t.Fatalf("%+v is too early in %+v", cure, w.group)
		}
		w.group.Members = slices.Delete(w.group.Members, at, at+1)
	case CureForget:
		w.apply(command.ForgetAgent{Name: m.Name, Time: w.now})
	}
	return cure
}

// Agents die or lose their disks at random moments, also in the middle of a replacement.
func TestHealEndsWithThreeVoters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newGroupModel()
		for range rapid.IntRange(1, 5).Draw(t, "faults") {
			m := rapid.SampledFrom(w.group.Members).Draw(t, "victim")
			delete(w.running, m.Name)
			if rapid.Bool().Draw(t, "returns empty") {
				w.empty(m.Name)
			}
			w.start(command.RoleStandby, Seen{Standby: true})
			for range rapid.IntRange(1, 30).Draw(t, "steps") {
				w.step(t)
			}
		}
		var last Cure
		for range 100 {
			last = w.step(t)
		}
		voters := healing{group: w.group}.count(func(m Member) bool { return m.Voter })
		if responding := w.group.Responding(); responding > voters/2 &&
			(last.Kind != CureNone || responding != 3 || voters != 3) {
			t.Fatalf("the group ends as %+v with %+v", w.group, last)
		}
	})
}

func TestStandbysHonorLabelsAndHosts(t *testing.T) {
	w := newGroupModel()
	plain := w.start(command.RoleStandby, Seen{Standby: true})
	w.start(command.RoleStandby, Seen{Standby: true, Labels: "residency=us"})
	eu := w.start(command.RoleStandby, Seen{Standby: true, Labels: "rack=1 residency=eu"})
	labels := []placement.Label{{Key: "residency", Value: "eu"}}
	for taken, want := range map[string][]command.AgentName{
		"": {eu, plain}, string(eu) + ":2": {plain, eu},
	} {
		got := Standbys(w.state.View(), w.seen, labels, []string{taken}, 3, w.now, DefaultConfig())
		if !slices.Equal(got, want) {
			t.Errorf("beside %q, the standbys are %v, want %v", taken, got, want)
		}
	}
}

// An initial voter may still have the incarnation under which it waited to join an earlier cell.
func TestVoterThatTakesItsIdentityBackIsNotRemoved(t *testing.T) {
	for restarting, want := range map[bool]CureKind{true: CureWait, false: CureRemove} {
		w := newGroupModel()
		slow := &w.group.Members[2]
		slow.Down = 3 * time.Second
		w.seen.Agents[slow.Name] = Seen{At: w.now, Incarnation: "earlier", Restarting: restarting}

		if got := Heal(w.state.View(), w.seen, w.group, w.now, DefaultConfig()); got.Kind != want {
			t.Errorf("restarting %v: got %+v, want the kind %d", restarting, got, want)
		}
	}
}
