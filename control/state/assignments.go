package state

import (
	"fmt"
	"iter"
	"math/bits"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/codec"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
)

// Assignment is a row of the table of assignments: which cell a lane is at home in.
type Assignment struct {
	Lane   cell.Lane
	Cell   cell.ID
	Epoch  cell.Epoch // rises with every change; that of the tenant's policy is the larger one of its lanes'
	Since  cell.Instant
	Groups uint64 // the tenant's hand of the cell's worker groups: bit i for group i+1
}

func (a *Assignment) fields(w *codec.Wire) {
	codec.Text(w, 1, &a.Lane.Tenant)
	codec.Class(w, 2, &a.Lane.Class)
	codec.Text(w, 3, &a.Cell)
	codec.Number(w, 4, &a.Epoch)
	codec.Number(w, 5, &a.Since)
	codec.Number(w, 6, &a.Groups)
}

// AssignmentOf returns where the lane is at home, if it is anywhere.
func (v View) AssignmentOf(lane cell.Lane) (Assignment, bool) {
	return v.assignments.get(laneKey(lane))
}

// Homes returns where the tenant's lanes are at home, by Class.Index; the zero value for one that is nowhere. They are apart only while the tenant is
// moving.
func (v View) Homes(tenant cell.TenantID) (of [2]Assignment) {
	for i, class := range cell.Classes() {
		of[i], _ = v.AssignmentOf(cell.Lane{Tenant: tenant, Class: class})
	}
	return of
}

// Assignments returns the assignments of the tenants whose id is above after, in the order of their ids and then of their classes.
func (v View) Assignments(after cell.TenantID) iter.Seq[Assignment] {
	return v.assignments.after(string(after))
}

// AssignmentsIn returns the assignments to a cell of the tenants whose id is above after, in the order of their ids and then of their classes.
func (v View) AssignmentsIn(id cell.ID, after cell.TenantID) iter.Seq[Assignment] {
	return v.assignments.by(byCell).under(string(id), string(after))
}

// TenantsIn returns the tenants that a cell must know, in the order of their ids: those with a lane at home there, and those that are moving from it
// or to it.
func (v View) TenantsIn(id cell.ID) []cell.TenantID {
	var tenants []cell.TenantID
	for a := range v.AssignmentsIn(id, "") {
		tenants = append(tenants, a.Lane.Tenant)
	}
	for m := range v.LiveMigrations() {
		if m.Names(id) {
			tenants = append(tenants, m.Tenant)
		}
	}
	slices.Sort(tenants)
	return slices.Compact(tenants)
}

// PolicyIn returns what the tenant is promised, with its hand of that cell's worker groups, if the cell must know it.
func (v View) PolicyIn(tenant cell.TenantID, id cell.ID) (cell.TenantPolicy, bool) {
	t, _ := v.Tenant(tenant)
	for _, a := range v.Homes(tenant) {
		if a.Cell == id && id != "" {
			t.Policy.Groups = a.Groups
			return t.Policy, true
		}
	}
	m, moving := v.liveOf(tenant)
	if !moving || !m.Names(id) {
		return cell.TenantPolicy{}, false
	}
	t.Policy.Groups = m.Groups[m.side(id)]
	return t.Policy, true
}

// Unplaced returns the tenants that are at home nowhere and whose id is above after, in the order of their ids.
func (v View) Unplaced(after cell.TenantID) iter.Seq[Tenant] {
	return func(yield func(Tenant) bool) {
		for id := range v.unplaced.after(string(after)) {
			t, ok := v.Tenant(id)
			if !ok {
				panic("state: a tenant without a home is missing: " + string(id))
			}
			if !yield(t) {
				return
			}
		}
	}
}

// Decision returns the score table of the decision that made the tenant's cell its home, and when it took effect. It returns nothing for a tenant
// without one, and for one whose was forgotten.
func (v View) Decision(id cell.TenantID) (text string, at cell.Instant) {
	d, _ := v.decisions.get(string(id))
	return d.text, d.at
}

// decision is a row of the table of decisions.
type decision struct {
	tenant cell.TenantID
	text   string
	at     cell.Instant
	index  uint64 // of the entry that it came with, which orders decisions by age
}

func (d *decision) fields(w *codec.Wire) {
	codec.Text(w, 1, &d.tenant)
	codec.Text(w, 2, &d.text)
	codec.Number(w, 3, &d.at)
	codec.Number(w, 4, &d.index)
}

func (s *State) assign(index uint64, c command.Assign) Result {
	v := s.View()
	t, ok := v.Tenant(c.Tenant)
	if !ok {
		return Result{Refused: &NotFoundError{KindTenant, string(c.Tenant)}}
	}
	home, ok := v.Cell(c.Cell)
	if !ok {
		return Result{Refused: &NotFoundError{KindCell, string(c.Cell)}}
	}
	of := v.Homes(c.Tenant)
	epoch := max(of[0].Epoch, of[1].Epoch)
	if assigned(of[0], c) && assigned(of[1], c) && epoch != c.Expect { // the same command again, as of a tenant
		return Result{Assignment: of[0], Tenant: t, Repeated: true}
	}
	if m, moving := v.liveOf(c.Tenant); moving {
		return Result{Refused: existsError(m)}
	}
	switch {
	case home.Phase != placement.PhaseOpen:
		return Result{Refused: &PhaseError{c.Cell, home.Phase, "place the tenant in an open cell"}}
	case epoch != c.Expect:
		return Result{Refused: &StaleError{KindAssignment, string(c.Tenant), uint64(c.Expect), uint64(epoch)}}
	case c.CellGeneration != 0 && c.CellGeneration != home.Generation:
		return Result{Refused: &StaleError{KindCell, string(c.Cell), c.CellGeneration, home.Generation}}
	}
	if err := mayHold(home, t, c.Groups); err != nil {
		return Result{Refused: err}
	}
	t.Policy.Epoch++
	t.Policy.Groups = c.Groups
	s.tenants.put(t)
	var lanes [2]Assignment // by Class.Index
	for i, class := range cell.Classes() {
		lanes[i] = Assignment{
			Lane: cell.Lane{Tenant: c.Tenant, Class: class}, Cell: c.Cell, Epoch: t.Policy.Epoch, Since: s.head.clock, Groups: c.Groups,
		}
	}
	s.putAssignments(c.Tenant, lanes[:]...)
	s.putDecision(decision{c.Tenant, c.Decision, s.head.clock, index})
	return Result{Assignment: lanes[0], Tenant: t}
}

// assigned reports whether a lane is where c has put it.
func assigned(a Assignment, c command.Assign) bool {
	return a.Cell == c.Cell && a.Groups == c.Groups && a.Since == c.Time
}

// MayHold reports whether the tenant's rules and its hand allow it in the cell.
func (c Cell) MayHold(t Tenant, groups uint64) bool { return mayHold(c, t, groups) == nil }

// mayHold returns a *[cell.FieldError] when what the tenant asks of its cell, or the hand it was dealt, is not in the cell's record. Whoever
// decided knew that; the rules may have changed since, and residency is a promise.
func mayHold(home Cell, t Tenant, groups uint64) error {
	if t.Rules.Cell != "" && t.Rules.Cell != home.ID {
		return &cell.FieldError{
			Field: "cell", Problem: fmt.Sprintf("is %s, and the tenant may be in %s only", home.ID, t.Rules.Cell), Remedy: "change its rules first",
		}
	}
	for _, l := range t.Rules.Require {
		if !slices.Contains(home.Labels, l) {
			return &cell.FieldError{
				Field: "cell", Problem: fmt.Sprintf("is %s, without the label %s=%s that the tenant requires", home.ID, l.Key, l.Value),
				Remedy: "choose a cell that has it, or change the tenant's rules first",
			}
		}
	}
	if bits.Len64(groups) > home.Groups || (groups == 0) != (home.Groups == 0) {
		return &cell.FieldError{
			Field: "groups", Problem: fmt.Sprintf("is %b, of a cell with %d worker groups", groups, home.Groups), Remedy: "deal a hand of the cell's groups",
		}
	}
	return nil
}

// putAssignments replaces lanes of one tenant, and keeps what is counted and listed of where tenants are.
func (s *State) putAssignments(tenant cell.TenantID, lanes ...Assignment) {
	before := s.homes(tenant)
	after := before
	for _, a := range lanes {
		after[a.Lane.Class.Index()] = a.Cell
		s.assignments.put(a)
	}
	if before == after {
		return
	}
	if before == (homes{}) {
		s.unplaced.drop(tenant)
	}
	s.countTenant(before, -1)
	s.countTenant(after, 1)
}

// homes are the cells of a tenant's lanes, by Class.Index; empty for none.
type homes [2]cell.ID

func (s *State) homes(tenant cell.TenantID) (of homes) {
	for i, a := range s.View().Homes(tenant) {
		of[i] = a.Cell
	}
	return of
}

// countTenant adds n to the count of tenants of each cell that the tenant has lanes in.
func (s *State) countTenant(of homes, n int) {
	for i, id := range of {
		if id == "" || i > 0 && id == of[0] {
			continue
		}
		row, ok := s.View().Cell(id)
		if !ok {
			panic("state: a lane's cell is missing: " + string(id))
		}
		row.Tenants += n
		s.cells.put(row)
	}
}

// putDecision keeps d in place of the tenant's last one, and forgets the oldest of all while their texts have more bytes than they may.
func (s *State) putDecision(d decision) {
	if old, ok := s.decisions.get(string(d.tenant)); ok {
		s.dropDecision(old)
	}
	if d.text == "" {
		return
	}
	s.decisions.put(d)
	s.head.decisionBytes += len(d.text)
	for s.head.decisionBytes > s.decisionsBytesMax {
		oldest, _ := firstOf(s.decisions.by(byAge).all())
		s.dropDecision(oldest)
	}
}

func (s *State) dropDecision(d decision) {
	s.decisions.drop(d)
	s.head.decisionBytes -= len(d.text)
}
