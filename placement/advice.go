package placement

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
)

// labelPool is the suggested label that keeps floating workers out of a dedicated cell. Any label
// that they lack would do.
const labelPool = "pool"

// Obstacle is a reason why the cells stay uneven, which only an operator can remove.
type Obstacle struct {
	Text    string // in full sentences
	Command string
}

// addObstacle ignores repetitions, because one cell can hold up several others.
func (p *Plan) addObstacle(o Obstacle) {
	if len(p.Obstacles) < HeldMax && !slices.Contains(p.Obstacles, o) {
		p.Obstacles = append(p.Obstacles, o)
	}
}

// noteObstacles records what keeps the tenants of a cell from being leveled.
func (s *Snapshot) noteObstacles(plan *Plan, home *cellState, held holdReasons) {
	// A cell that is known to run on pinned workers was set up that way.
	if held.pinned > 0 && !s.cells[s.cell(held.pinnedCell)].PinnedWorkers {
		plan.addObstacle(Obstacle{
			Text: fmt.Sprintf("The cells stay uneven, because %s may have pinned workers. If it has "+
				"none, not even one that runs rarely, allow its leveling.", held.pinnedCell),
			Command: unpinCommand(held.pinnedCell),
		})
	}

	if held.inferior > 0 {
		target := &s.cells[s.cell(held.inferiorCell)]
		plan.addObstacle(Obstacle{
			Text: fmt.Sprintf("Leveling moves no tenant from %s to %s, which %s.",
				home.ID, target.ID, target.shortfall(home.Cell)),
			Command: display.Command("cell get", target.ID),
		})
	}
}

func unpinCommand(id cell.ID) string {
	return display.Command("cell update --pinned-workers=false", id)
}

// PinnedWorkerCommand returns the command that starts a worker for a dedicated cell. It would end the
// leveling of a pooled cell.
func PinnedWorkerCommand(id cell.ID) string {
	return display.Command("worker", display.Flag("cell", id),
		display.Flag("operation", "OPERATION"), display.Flag("exec", "COMMAND"))
}

// adviser suggests the next commands for the whales of one plan.
type adviser struct {
	*Snapshot

	suggested map[cell.ID]bool // the new and forming cells that earlier whales were given
}

// advise sets the commands of every whale. It runs on the draft, in which spares are already taken.
func (s *Snapshot) advise(whales []Whale) {
	a := adviser{Snapshot: s, suggested: map[cell.ID]bool{}}
	for i := range whales {
		whales[i].Commands = a.commands(&whales[i])
	}
}

func (a *adviser) commands(w *Whale) []string {
	t := &a.tenants[a.tenant(w.Tenant)]
	needsCell := w.Verdict != VerdictReturn && !a.hasOwn(t)

	switch {
	case w.Verdict != VerdictWatch && w.Held == "":
		return []string{display.Command("placement apply")}
	case needsCell && t.Rules.Cell != "", w.Small && w.Signal == SignalLimits:
		return []string{display.Command("tenant get", t.ID)}
	case needsCell && w.Signal == SignalWorkers:
		id, prepare := a.prepareOwn(t, Label{labelPool, string(t.ID)})
		return []string{prepare, PinnedWorkerCommand(id)}
	case needsCell && t.home == none:
		_, prepare := a.prepareOwn(t)
		return []string{prepare}
	case needsCell && a.keepsPinnedWorkers(t, w):
		return []string{unpinCommand(w.Cell)}
	case needsCell && (w.unhoused || len(a.Spares()) == 0):
		return []string{a.prepareSpare(t)}
	case w.Verdict == VerdictWatch:
		return []string{display.Command("tenant metrics", t.ID)}
	default:
		return []string{display.Command("migrate plan", display.Flag("tenant", t.ID))}
	}
}

// prepareOwn returns a cell that is labeled for the tenant, and the command that creates it. If one
// exists but is not open, the command shows its state.
func (a *adviser) prepareOwn(t *tenantState, extra ...Label) (id cell.ID, command string) {
	for i := range a.cells {
		if c := &a.cells[i]; c.Kind == KindDedicated && c.Phase != PhaseAbandoned && named(t, c) {
			return c.ID, display.Command("cell get", c.ID)
		}
	}

	id = a.unusedName("dedicated")
	return id, a.createCommand(id, t, append([]Label{{LabelTenant, string(t.ID)}}, extra...))
}

// prepareSpare returns the command that creates a spare, or that shows one which is still forming.
func (a *adviser) prepareSpare(t *tenantState) string {
	for i := range a.cells {
		c := &a.cells[i]
		unlabeled := len(WorkerLabels(c.Labels)) == len(c.Labels)
		forming := c.Kind == KindDedicated && c.Phase == PhaseForming
		if forming && (unlabeled || named(t, c)) && !a.suggested[c.ID] {
			a.suggested[c.ID] = true
			return display.Command("cell get", c.ID)
		}
	}
	return a.createCommand(a.unusedName("spare"), t, nil)
}

func (a *adviser) unusedName(prefix string) cell.ID {
	for n := 1; ; n++ {
		if id := cell.ID(fmt.Sprint(prefix, "-", n)); a.cell(id) == none && !a.suggested[id] {
			a.suggested[id] = true
			return id
		}
	}
}

// createCommand returns the command that creates a dedicated cell with the pool's replicas, and with
// the labels that the tenant requires.
func (a *adviser) createCommand(id cell.ID, t *tenantState, labels []Label) string {
	replicas := 1
	for i := range a.cells {
		if c := &a.cells[i]; c.Kind == KindPooled {
			replicas = max(replicas, c.Replicas)
		}
	}

	// A required label wins, because the tenant could not move to the cell without it.
	labels = slices.DeleteFunc(labels, func(l Label) bool {
		_, required := valueOf(t.Rules.Require, l.Key)
		return required
	})
	options := []display.Option{
		display.Flag("kind", KindDedicated), display.Flag("replicas", replicas),
	}
	for _, l := range append(labels, t.Rules.Require...) {
		options = append(options, display.Flag("label", l.Key+"="+l.Value))
	}
	return display.Command("cell create", id, options)
}
