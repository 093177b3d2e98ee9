package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// Member is a replica of a Raft group, as the group's leader sees it.
type Member struct {
	Name        command.AgentName
	Incarnation string
	Address     string
	Voter       bool
	CaughtUp    bool
	Down        time.Duration // how long it has not responded; 0 while it does
}

// Group is the Raft group of a cell, or of the control plane if Cell is empty.
type Group struct {
	Cell    cell.ID
	Wanted  int // voters
	Members []Member
	// Outdated names the agents whose release lacks [cell.LevelMin].
	Outdated []command.AgentName
}

// CureKind is a change to a Raft group.
type CureKind uint8

// The kinds of cure.
const (
	CureNone    CureKind = iota // the group is whole
	CureWait                    // nothing can be done now
	CureAssign                  // assign a standby to the group
	CureAdd                     // add an agent as a non-voter
	CurePromote                 // make a member a voter, at the given address
	CureRemove                  // remove a member
	CureForget                  // drop the record of a dead agent that is not a member
)

// Cure is the next step towards a whole group.
type Cure struct {
	Kind   CureKind
	Member Member
	Why    string // for operators
}

// Heal returns the one change to make next. A voter is removed only after its replacement votes,
// when its log is known to be gone, or when it is down and keeps the group below [cell.LevelMin].
// Nothing changes without a responsive majority.
func Heal(v state.View, o Observed, g Group, now cell.Instant, cfg Config) Cure {
	h := healing{cellGroup{view: v, seen: o, now: now, cfg: cfg}, g}
	for a := range v.AgentsOf(g.Cell) {
		if a.Role == command.RoleCell || a.Role == command.RoleControl {
			h.agents = append(h.agents, a)
		}
	}

	voters, responding := h.count(func(m Member) bool { return m.Voter }), g.Responding()
	if responding <= voters/2 {
		return Cure{Kind: CureWait, Why: fmt.Sprintf("only %d of %d voters respond",
			responding, voters)}
	}
	if m, ok := h.find(h.displaced); ok {
		return Cure{CureRemove, m, fmt.Sprintf("%s has lost its log", m.Name)}
	}
	if m, ok := h.find(h.holdsBack); ok {
		return Cure{CureRemove, m, fmt.Sprintf("%s last ran an outdated release, and rejoins once "+
			"it runs this one", m.Name)}
	}

	short := h.count(func(m Member) bool { return m.Voter && !h.dead(m) }) < g.Wanted
	if m, ok := h.find(func(m Member) bool { return h.dead(m) && (!m.Voter || !short) }); ok {
		return Cure{CureRemove, m, fmt.Sprintf("%s has been dead for over %v",
			m.Name, cfg.ReplaceAfter)}
	}
	if short {
		return h.grow()
	}
	if m, ok := h.find(func(m Member) bool { return m.Voter && m.Down > 0 }); ok {
		return Cure{CureWait, m, fmt.Sprintf("%s does not respond, and is replaced after %v",
			m.Name, cfg.ReplaceAfter)}
	}

	for _, a := range h.agents {
		if m, ok := h.moved(a); ok {
			return Cure{CurePromote, m, fmt.Sprintf("%s has moved to %s", m.Name, m.Address)}
		}
		if !h.member(a.Name) &&
			now.Sub(max(o.LastSeen(a.Name), a.Updated)) > max(cfg.ReplaceAfter, cfg.SeenMax) {
			return Cure{CureForget, Member{Name: a.Name}, fmt.Sprintf("%s is gone", a.Name)}
		}
	}
	return Cure{}
}

// Responding returns the number of voters that respond to the leader.
func (g Group) Responding() int {
	return healing{group: g}.count(func(m Member) bool { return m.Voter && m.Down == 0 })
}

type healing struct {
	cellGroup
	group Group
}

func (h healing) count(match func(Member) bool) (n int) {
	for _, m := range h.group.Members {
		if match(m) {
			n++
		}
	}
	return n
}

func (h healing) find(match func(Member) bool) (Member, bool) {
	at := slices.IndexFunc(h.group.Members, match)
	if at < 0 {
		return Member{}, false
	}
	return h.group.Members[at], true
}

func (h healing) member(name command.AgentName) bool {
	return h.count(func(m Member) bool { return m.Name == name }) > 0
}

func (h healing) dead(m Member) bool { return m.Down >= h.cfg.ReplaceAfter }

// holdsBack reports whether an outdated member can be removed without costing the group a vote.
func (h healing) holdsBack(m Member) bool {
	return slices.Contains(h.group.Outdated, m.Name) && (!m.Voter || m.Down > h.cfg.SeenMax)
}

// displaced reports whether a new replica runs under the name or at the address of a member that
// does not respond. Raft cannot have both, and the member cannot return. An agent that was told to
// change its identity is about to drop the incarnation that it reported, which thus proves nothing.
func (h healing) displaced(m Member) bool {
	return m.Down > 0 && slices.ContainsFunc(h.agents, func(a state.Agent) bool {
		seen := h.seen.Agents[a.Name]
		if !h.fresh(a.Name) || seen.LogOpen || seen.Incarnation == "" || seen.Restarting {
			return false
		}
		if a.Name == m.Name {
			return seen.Incarnation != m.Incarnation
		}
		return a.RaftAddress == m.Address && !h.fresh(m.Name)
	})
}

// moved returns a voter of the control plane with its new address, once no other member is
// recorded there. For a cell, repair does the same.
func (h healing) moved(a state.Agent) (Member, bool) {
	m, votes := h.find(func(m Member) bool { return m.Name == a.Name && m.Voter })
	_, recorded := h.find(func(m Member) bool { return m.Address == a.RaftAddress })
	m.Address = a.RaftAddress
	return m, h.group.Cell == "" && votes && !recorded && a.RaftAddress != "" && h.fresh(a.Name)
}

// grow returns the next step towards one more voter.
func (h healing) grow() Cure {
	if m, ok := h.find(func(m Member) bool { return !m.Voter && m.CaughtUp }); ok {
		return Cure{CurePromote, m, fmt.Sprintf("%s has caught up", m.Name)}
	}
	if m, ok := h.find(func(m Member) bool { return !m.Voter }); ok {
		return Cure{CureWait, m, fmt.Sprintf("%s is catching up", m.Name)}
	}

	var starting command.AgentName
	for _, a := range h.agents {
		switch seen := h.seen.Agents[a.Name]; {
		case h.member(a.Name) || a.RaftAddress == "" || slices.Contains(h.group.Outdated, a.Name):
		case h.fresh(a.Name) && !seen.Restarting && !seen.Standby:
			m := Member{Name: a.Name, Incarnation: seen.Incarnation, Address: a.RaftAddress}
			return Cure{CureAdd, m, "a voter is missing"}
		case h.now.Sub(max(h.seen.LastSeen(a.Name), a.Updated)) <= h.cfg.SeenMax:
			starting = a.Name
		}
	}

	// A new leader first gives the group's own agents time to register.
	if starting != "" || h.now.Sub(h.seen.Since) <= h.cfg.SeenMax {
		return Cure{Kind: CureWait, Why: "waiting for " + cmp.Or(string(starting), "agents") + " to start"}
	}

	home, _ := h.view.Cell(h.group.Cell)
	var taken []string
	for _, m := range h.group.Members {
		taken = append(taken, m.Address)
	}

	if names := Standbys(h.view, h.seen, home.Labels, taken, 1, h.now, h.cfg); len(names) > 0 {
		return Cure{CureAssign, Member{Name: names[0]}, "a voter is missing"}
	}
	return Cure{Kind: CureWait, Why: "a voter is missing, and no suitable standby is running"}
}

// Standbys chooses up to n running standbys whose labels do not contradict a cell's. It prefers
// hosts without a replica of the group, whose addresses are in taken, and then matching labels.
func Standbys(
	v state.View, o Observed, labels []placement.Label, taken []string, n int,
	now cell.Instant, cfg Config,
) (names []command.AgentName) {
	var able []state.Agent
	matches := map[command.AgentName]int{}
	for a := range v.AgentsOf("") {
		if a.Role != command.RoleStandby || !o.fresh(a.Name, now, cfg) {
			continue
		}

		suits := true
		for own := range strings.FieldsSeq(o.Agents[a.Name].Labels) {
			key, value, _ := strings.Cut(own, "=")
			if at := slices.IndexFunc(labels, func(l placement.Label) bool { return l.Key == key }); at >= 0 {
				suits = suits && labels[at].Value == value
				matches[a.Name]++
			}
		}

		if suits {
			able = append(able, a)
		}
	}

	host := func(address string) string { return address[:max(0, strings.LastIndex(address, ":"))] }
	taken = slices.Clone(taken)
	shares := func(a state.Agent) (replicas int) {
		for _, address := range taken {
			if host(address) == host(a.RaftAddress) {
				replicas++
			}
		}
		return replicas
	}
	for len(names) < n && len(able) > 0 {
		best := slices.MinFunc(able, func(a, b state.Agent) int {
			return cmp.Or(shares(a)-shares(b), matches[b.Name]-matches[a.Name])
		})
		names, taken = append(names, best.Name), append(taken, best.RaftAddress)
		able = slices.DeleteFunc(able, func(a state.Agent) bool { return a.Name == best.Name })
	}
	return names
}
