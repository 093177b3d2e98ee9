// Package quote computes whether and where a tenant's reservation would fit, whether the cluster
// could still survive the loss of any one cell, and which tenants' shares would shrink.
//
// Start at [Make], which consults placement and the planner without side effects. A reservation
// must fit in its class's own slots, because borrowed slots may have to be returned.
package quote

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/allocate"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// Setup describes how a cell divides its slots. Arrays are indexed by cell.Class.Index.
type Setup struct {
	Slots    int64 // of live workers
	Own      [2]int64
	Parts    [2]int64
	Capacity [2]cell.Rate // as its policy states it; 0 when it does not
	Unit     string       // of cost; empty for slot time
	FIFO     bool
}

// Question holds the inputs of a quote.
type Question struct {
	Now       cell.Instant
	View      state.View
	Placement placement.Config
	Pending   []placement.Move
	Setups    map[cell.ID]Setup // of the cells that answer
	Tenant    state.Tenant      // with the proposed policy
}

// Quote is the result of [Make].
type Quote struct {
	Cell  cell.ID // empty when it fits nowhere
	Slots int64   // the slot count assumed for Cell
	Cells []Result
	// Losses explains which cell losses the cluster could not survive, if any.
	Losses  []string
	Touched []Touch // the largest loss first
}

// Result explains whether the reservation fits in a cell.
type Result struct {
	Cell cell.ID
	Fits bool
	Text string
}

// Touch is the change in a neighbor's share when every tenant is at maximum demand.
type Touch struct {
	Lane                       cell.Lane
	Before, After, Reservation cell.Rate
}

// triesMax limits the candidate cells for which every cell loss is simulated.
const triesMax = 3

// quoter holds a model of the cluster without the tenant.
type quoter struct {
	Question
	tenant     placement.Tenant
	others     []placement.Tenant
	candidates []*candidateCell
	byID       map[cell.ID]*candidateCell
}

// candidateCell is a cell with its existing reservations.
type candidateCell struct {
	placement.Cell
	Setup
	result  Result
	usable  [2]cell.Rate
	members []tenancy.TenantPolicy
}

// Make computes a quote. It returns a *cell.FieldError for a policy that would be rejected.
func Make(question Question) (Quote, error) {
	if err := checkPolicy(question.View, question.Tenant.Policy); err != nil {
		return Quote{}, err
	}
	q := newQuoter(question)
	for _, s := range q.candidates {
		if err := q.checkFit(s); err != nil {
			return Quote{}, err
		}
	}
	var answer Quote
	fitting := q.rank()
	for i, s := range fitting[:min(len(fitting), triesMax)] {
		if losses := q.losses(s); i == 0 || len(losses) == 0 {
			answer.Cell, answer.Slots, answer.Losses = s.ID, s.slots(), losses
		}
		if len(answer.Losses) == 0 {
			break
		}
	}
	for _, s := range q.candidates {
		answer.Cells = append(answer.Cells, s.result)
	}
	var err error
	if answer.Cell != "" {
		answer.Touched, err = q.touched(q.byID[answer.Cell])
	}
	return answer, err
}

func checkPolicy(v state.View, p tenancy.TenantPolicy) error {
	if err := p.Check(); err != nil || p.Organization == "" {
		return err
	}
	o, ok := v.Organization(p.Organization)
	if !ok {
		return &state.NotFoundError{Kind: state.KindOrganization, ID: string(p.Organization)}
	}
	if old, _ := v.Tenant(p.Tenant); old.Policy.Organization == p.Organization {
		for i, r := range old.Policy.Reservation {
			o.Reserved[i] -= r
		}
	}
	return p.CheckWithin(o.Policy, o.Reserved)
}

func newQuoter(question Question) *quoter {
	q := &quoter{Question: question, byID: map[cell.ID]*candidateCell{}}
	q.tenant = reconcile.TenantOf(q.View, q.Tenant)
	q.Pending = slices.DeleteFunc(slices.Clone(q.Pending), func(m placement.Move) bool {
		return m.Tenant == q.tenant.ID
	})
	for c := range q.View.Cells("") {
		s := &candidateCell{Cell: reconcile.CellOf(c), Setup: q.Setups[c.ID], result: Result{Cell: c.ID}}
		s.usable = s.Reservable(c.Capacity.Compute)
		q.candidates, q.byID[c.ID] = append(q.candidates, s), s
	}
	for t := range q.View.Tenants("") {
		p := reconcile.TenantOf(q.View, t)
		if s := q.byID[p.Home]; s != nil && p.ID != q.tenant.ID {
			q.others, s.members = append(q.others, p), append(s.members, t.Policy)
		}
	}
	for m := range q.View.LiveMigrations() { // a migrating tenant counts in both cells
		if t, ok := q.View.Tenant(m.Tenant); ok && q.byID[m.Target] != nil && t.ID() != q.tenant.ID {
			q.byID[m.Target].members = append(q.byID[m.Target].members, t.Policy)
		}
	}
	return q
}

// Reservable returns the reservable capacity of each class. It falls back on tested if live slots
// do not determine the capacity.
func (s Setup) Reservable(tested cell.Rate) (usable [2]cell.Rate) {
	for i := range usable {
		usable[i] = cell.Rate(s.Own[i]) * cell.Unit
		if s.Slots == 0 || s.Unit != "" {
			usable[i] = cmp.Or(s.Capacity[i], cell.Rate(math.Round(float64(tested)*s.part(i))))
		}
		usable[i] = min(usable[i], cmp.Or(s.Capacity[i], cell.RateMax))
	}
	return usable
}

func (s Setup) part(class int) float64 {
	return float64(s.Parts[class]) / float64(max(1, s.Parts[0]+s.Parts[1]))
}

func (s *candidateCell) slots() int64 {
	if s.Slots > 0 || s.Unit != "" {
		return s.Slots
	}
	return int64((s.usable[0] + s.usable[1]) / cell.Unit)
}

// checkFit records whether the cell's classes can hold the reservation alongside the others.
func (q *quoter) checkFit(s *candidateCell) error {
	v := &s.result
	if _, answers := q.Setups[s.ID]; !answers {
		v.Text = "does not respond"
		return nil
	}
	if s.FIFO {
		v.Text = "runs jobs in arrival order and does not honor reservations"
		return nil
	}
	unit, separator := "slots", ""
	if s.Unit != "" {
		unit = s.Unit + " per second"
	}
	v.Fits = true
	for _, class := range classesOf(q.Tenant.Policy) {
		i := class.Index()
		all, err := divide(q.View, cell.RateMax, class, append(s.members, q.Tenant.Policy))
		if err != nil {
			return err
		}
		v.Text += fmt.Sprintf("%s%v would have %v of its %v %s reserved",
			separator, class, all.Reserved, s.usable[i], unit)
		separator = "; "
		if all.Reserved > s.usable[i] {
			v.Fits, v.Text = false, v.Text+", "+s.remedy(i, all.Reserved)
		}
	}
	switch {
	case s.Slots == 0 && s.usable == [2]cell.Rate{}:
		v.Fits, v.Text = false, "has no workers: "+v.Text
	case s.Slots == 0:
		v.Text += " (based on its declared capacity, since no worker is connected)"
	}
	return nil
}

func (s *candidateCell) remedy(class int, reserved cell.Rate) string {
	if stated := s.Setup.Capacity[class]; s.Unit != "" || stated != 0 && reserved > stated {
		return "so the class needs a larger capacity in the cell's policy"
	}
	whole, parts := int64(math.Ceil(reserved.Float())), max(1, s.Parts[class])
	needed := (whole*(s.Parts[0]+s.Parts[1]) + parts - 1) / parts
	return fmt.Sprintf("so the cell needs %d slots instead of %d", needed, s.slots())
}

// classesOf returns the classes in which a tenant reserves, or both when it does not.
func classesOf(p tenancy.TenantPolicy) (classes []cell.Class) {
	for i, c := range cell.Classes() {
		if p.Reservation[i] > 0 || p.Reservation == [2]cell.Rate{} {
			classes = append(classes, c)
		}
	}
	return classes
}

// rank returns the cells that fit so far and that placement allows, best first. The tenant's
// current cell takes precedence because it needs no migration.
func (q *quoter) rank() (fitting []*candidateCell) {
	var cells []placement.Cell
	for _, s := range q.candidates {
		c := s.Cell
		if c.ID == q.tenant.Home && c.Phase == placement.PhaseCordoned {
			c.Phase = placement.PhaseOpen // its own tenants may stay
		}
		if s.result.Fits {
			cells = append(cells, c)
		}
	}
	cfg := q.Placement
	cfg.FailureReserve = false // losses checks this separately
	decision := placement.NewSnapshot(cfg, q.Now, cells, q.others, q.Pending).Place(q.tenant)
	for _, c := range decision.Candidates {
		switch s := q.byID[c.Cell]; {
		case s == nil:
		case c.Rejected != "":
			s.result.Fits, s.result.Text = false, c.Rejected
		case s.ID == q.tenant.Home:
			fitting = slices.Insert(fitting, 0, s)
		default:
			fitting = append(fitting, s)
		}
	}
	for _, s := range q.candidates {
		if s.result.Fits && !slices.Contains(fitting, s) {
			s.result.Fits, s.result.Text = false, "is not among placement's best choices"
		}
	}
	return fitting
}

func (q *quoter) touched(s *candidateCell) (touches []Touch, _ error) {
	present := s.members
	if old, ok := q.View.Tenant(q.tenant.ID); ok && q.tenant.Home == s.ID {
		present = append(slices.Clip(present), old.Policy)
	}
	for _, class := range classesOf(q.Tenant.Policy) {
		usable := s.usable[class.Index()]
		before, errBefore := divide(q.View, usable, class, present)
		after, err := divide(q.View, usable, class, append(s.members, q.Tenant.Policy))
		if err = cmp.Or(errBefore, err); err != nil {
			return nil, err
		}
		for i, p := range s.members {
			if was, is := before.Claims[i].Final, after.Claims[i].Final; is < was {
				lane := cell.Lane{Tenant: p.Tenant, Class: class}
				touches = append(touches, Touch{lane, was, is, p.Reservation[class.Index()]})
			}
		}
	}
	slices.SortStableFunc(touches, func(a, b Touch) int {
		return cmp.Compare(b.Before-b.After, a.Before-a.After)
	})
	return touches, nil
}

// divide allocates a class's capacity among tenants at maximum demand.
func divide(
	v state.View, usable cell.Rate, class cell.Class, tenants []tenancy.TenantPolicy,
) (allocate.Plan, error) {
	var claims []allocate.Claim
	var parents []allocate.Organization
	seen := map[cell.OrganizationID]bool{"": true}
	for _, p := range tenants {
		claims = append(claims, allocate.Claim{
			Name: string(p.Tenant), Organization: string(p.Organization), Demand: allocate.Unlimited,
			Reservation: p.Reservation[class.Index()], Limit: p.Limit, Weight: p.Weight,
		})
		if !seen[p.Organization] {
			seen[p.Organization] = true
			o, _ := v.Organization(p.Organization)
			parents = append(parents, allocate.Organization{
				Name: string(p.Organization), Reservation: o.Policy.Reservation[class.Index()],
				Limit: o.Policy.Limit, Weight: o.Policy.Weight,
			})
		}
	}
	return allocate.Allocate(usable, claims, parents)
}
