package leader

import (
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// laneState is the leader's own state for a lane that it has dealt with.
type laneState struct {
	lane    cell.Lane
	retries float64 // remaining retry budget
	mode    cell.Mode
	// slotTime is how long the lane's finished jobs occupied the cell's slots under this leader.
	slotTime time.Duration
	use      slotUse

	allowance         *allowance // see allowanceOf
	withheld          bool       // see Leader.Withhold
	checkpoints, logs byteRate
	liveLogBytes      int // of its running attempts

	// The remaining fields describe the lane in the entry being sealed.
	growth
	details         int64                   // the part of the growth that is logs and long errors
	sidelined       int32                   // added jobs that go to the overflow queue
	operations      map[cell.Operation]bool // operations that are new to the lane
	charged, listed bool
}

// byteRate limits the bytes per second that a lane writes to the log, which may be one second ahead
// of its rate.
type byteRate struct {
	until cell.Instant // when the bytes so far are within the rate
}

func (r *byteRate) allows(now cell.Instant) bool { return r.until.Sub(now) < time.Second }

func (r *byteRate) spend(now cell.Instant, bytes, perSecond int64) {
	r.until = max(r.until, now).Add(time.Duration(bytes) * time.Second / time.Duration(perSecond))
}

// retriesMax is the initial and maximum retry budget of a lane.
const retriesMax = 100

// laneState returns the lane's laneState, creating it if necessary. Only the control plane opens
// lanes, which limits their number.
func (l *Leader) laneState(lane cell.Lane) *laneState {
	b := l.laneStates[lane]
	if b == nil {
		b = &laneState{lane: lane, retries: retriesMax}
		l.laneStates[lane] = b
	}
	return b
}

// chargedLane notes that the lane's account is to be logged with the entry.
func (l *Leader) chargedLane(b *laneState) {
	l.draft.list(b)
	b.charged = true
}

// account adds the scheduler accounts of everyone that the entry charges, so that a new leader can
// restore them: lanes with a debt or a reservation, tenants with a limit or credit, and their
// organizations. Accounts with no debt and no guarantee are not logged.
func (l *Leader) account() {
	// First, because the charges below add debts that the state does not have yet
	for range min(debtsPerEntry, len(l.debts.queue)) {
		switch x := l.debts.take(); {
		case x.organization != "":
			l.logOrganization(x.organization, halved)
		default:
			l.logLane(l.state.Lane(x.lane), halved)
		}
	}
	l.accountCharged()
	l.accountPolicyChanges()
}

// accountCharged logs the accounts that the entry charges.
func (l *Leader) accountCharged() {
	d := &l.draft
	for _, b := range d.laneStates {
		if !b.charged {
			continue
		}
		lane := l.state.Lane(b.lane)
		if lane == nil {
			continue
		}
		l.logLane(lane, moved)
		l.logTenant(lane.Tenant)
		if o := lane.Tenant.Policy.Organization; o != "" {
			if _, seen := d.parents[o]; !seen {
				d.parents[o] = struct{}{}
				l.logOrganization(o, moved)
			}
		}
	}
}

// accountPolicyChanges logs the accounts whose policies the entry changes. Debts are measured in
// quanta, which depend on weights, and follow a tenant to its new organization. Charges against a
// limit or reservation also change with it.
func (l *Leader) accountPolicyChanges() {
	d := &l.draft
	if len(d.tenants)+len(d.organizations) == 0 {
		return
	}
	for _, f := range d.entry.Facts {
		switch f := f.(type) {
		case *engine.PolicyFact:
			if t := l.state.Tenant(f.Policy.Tenant); t != nil {
				l.logTenant(t)
				for _, c := range cell.Classes() {
					l.logLane(t.Lane(c), differs)
				}
			}
		case *engine.OrganizationFact:
			l.logOrganization(f.Policy.Organization, differs)
		}
	}
}

// differs reports whether an account differs from the logged one.
func differs(logged, now cell.LaneAccount) bool { return logged != now }

// moved is like differs but ignores the deficit, which lasts only for the current round.
func moved(logged, now cell.LaneAccount) bool {
	return now.Rounds != logged.Rounds || now.Ahead != logged.Ahead
}

// halved reports whether a debt has fallen to half of the logged value or less.
func halved(logged, now cell.LaneAccount) bool {
	return logged.Rounds > 0 && now.Rounds <= logged.Rounds/2 || logged.Ahead > 0 && now.Ahead <= logged.Ahead/2
}

// logLane logs the lane's account if should reports true.
func (l *Leader) logLane(lane *engine.Lane, should func(logged, now cell.LaneAccount) bool) {
	if lane.Mode != cell.ModeOpen {
		return // its account stays as of the fence
	}
	a := l.sched.Query().LaneAccount(lane.ID)
	if should(lane.Account, a) {
		l.draft.entry.Accounts = append(l.draft.entry.Accounts, engine.AccountFact{Lane: lane.ID, Account: a})
	} else {
		a = lane.Account
	}
	if owes(a) {
		l.debts.owe(debtor{lane: lane.ID})
	}
}

// logTenant logs the tenant's account if it has changed. Few tenants have one.
func (l *Leader) logTenant(t *engine.Tenant) {
	id := t.Policy.Tenant
	if _, changing := l.draft.tenants[id]; !changing && t.Policy.Limit == 0 &&
		t.Policy.Credit.Max == 0 && t.Account == (cell.TenantAccount{}) {
		return
	}
	if a := l.sched.Query().TenantAccount(id); a != t.Account {
		l.draft.entry.TenantAccounts = append(l.draft.entry.TenantAccounts,
			engine.TenantAccountFact{Tenant: id, Account: a})
	}
}

// logOrganization logs the organization's account if its limit was charged, or if should reports
// true for either class.
func (l *Leader) logOrganization(id cell.OrganizationID, should func(logged, now cell.LaneAccount) bool) {
	o := l.state.Organization(id)
	a, ok := l.sched.Query().OrganizationAccount(id)
	if o == nil || !ok {
		return
	}
	if a.LimitTag != o.Account.LimitTag || should(o.Account.Lanes[0], a.Lanes[0]) ||
		should(o.Account.Lanes[1], a.Lanes[1]) {
		l.draft.entry.OrganizationAccounts = append(l.draft.entry.OrganizationAccounts,
			engine.OrganizationAccountFact{Organization: id, Account: a})
	} else {
		a = o.Account
	}
	if owes(a.Lanes[0]) || owes(a.Lanes[1]) {
		l.debts.owe(debtor{organization: id})
	}
}

// debtsPerEntry is the number of debtors that each entry rechecks in addition to those it charges.
const debtsPerEntry = 4

// owes reports whether an account has a debt or is ahead of its reservation. Both shrink over time
// without being logged.
func owes(a cell.LaneAccount) bool { return a.Rounds > 0 || a.Ahead > 0 }

// debtor is a lane or organization whose logged account has a debt. It is rechecked periodically
// and logged again when the debt has halved, so that a later leader does not revive a paid debt.
type debtor struct {
	lane         cell.Lane
	organization cell.OrganizationID // set for an organization
}

// debts is a round-robin queue of debtors.
type debts struct {
	queue []debtor
	in    map[debtor]struct{}
}

func (d *debts) owe(x debtor) {
	if _, in := d.in[x]; !in {
		d.in[x] = struct{}{}
		d.queue = append(d.queue, x)
	}
}

// take removes and returns the next debtor.
func (d *debts) take() debtor {
	x := d.queue[0]
	d.queue = d.queue[1:]
	delete(d.in, x)
	return x
}
