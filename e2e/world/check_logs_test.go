package world

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// This file has the invariants of the logs. The model's lock is held unless a function takes it.

// observeFact checks one fact that has changed a job.
func (m *model) observeFact(in cell.ID, at cell.Instant, f engine.Fact, j *engine.Job) {
	grant, granted := f.(*engine.GrantFact)
	if in == m.lostCell {
		if granted {
			m.fail("an abandoned cell grants nothing", "%s granted %v", in, j.ID)
		}
		return
	}
	if granted {
		m.countStart(in, grant, j)
	}
	if j.Lane.Mode != cell.ModeOpen {
		return
	}
	known := m.track(j)
	switch f := f.(type) {
	case *engine.SubmitFact:
		m.checkAdmission(known, j)
		m.checkPlanFiring(known, j)
		m.checkJoin(in, f, j)
	case *engine.RetryFact:
		known.state = j.State
	case *engine.OutcomeFact:
		if known.state.Ended() && !known.gone && known.tenant.deleted == 0 {
			m.fail("no job finishes twice",
				"%v was %v, and %s took another outcome", j.ID, known.state, in)
		}
	}
	m.updateJob(in, known, j)
	m.checkOrder(in, m.cells[in], f, known, j)
	if granted && !grant.Resume {
		if known.tenant.paused {
			m.fail("a paused tenant starts nothing", "%s granted %v of %v", in, j.ID, known.lane)
		}
		if m.pause.confirmed && known.operation == plainOperation {
			m.fail("a paused operation starts nothing", "%s granted %v of %v", in, j.ID, known.lane)
		}
		m.checkBudget(in, at, known)
		m.checkFairness(in, j)
	}
}

// track returns the record of a job in an open lane, and creates it for a new job.
func (m *model) track(j *engine.Job) *job {
	if known := m.jobs[j.ID]; known != nil {
		return known
	}
	t := m.tenants[j.Lane.ID.Tenant]
	known := &job{
		id: j.ID, tenant: t, lane: j.Lane.ID, operation: j.Spec.Operation, webhook: j.IsPost(),
	}
	m.jobs[j.ID], t.jobIDs = known, append(t.jobIDs, j.ID.String())
	l := &t.lanes[known.lane.Class.Index()]
	l.jobs = append(l.jobs, known)
	return known
}

func (m *model) updateJob(in cell.ID, known *job, j *engine.Job) {
	if known.state.Ended() && known.state != j.State && !known.gone && known.tenant.deleted == 0 {
		m.fail("no job finishes twice", "%v was %v, and is %v in %s",
			j.ID, known.state, j.State, in)
	}
	m.checkHistory(known, j)
	m.checkWait(in, known, j)
	known.state, known.gone = j.State, known.tenant.deleted != 0
	known.expires = 0
	if j.State.Ended() {
		known.expires = j.Finished.Add(j.Retention())
	}
}

// checkAdmission checks the idempotency key and the quota of a new job.
func (m *model) checkAdmission(known *job, j *engine.Job) {
	t := known.tenant
	if t.deleted != 0 {
		return
	}
	l, key := &t.lanes[known.lane.Class.Index()], j.Spec.Key
	if key != "" && j.Spec.KeyWindow <= 0 {
		if first, ok := l.keys[key]; ok {
			m.fail("an idempotency key makes one job",
				"%q of %v made %v and %v", key, known.lane, first, j.ID)
		}
		if l.keys == nil {
			l.keys = map[string]cell.JobID{}
		}
		l.keys[key] = j.ID
	}
	if j.Lane.Tenant.Policy.Quotas != "" && !j.Spec.Sidelined {
		t.quotaLeft--
		if t.quotaLeft < 0 {
			m.fail("no quota is exceeded", "%v is beyond the %d jobs of %s", j.ID, quotaJobs, t.id)
		}
	}
}

// checkJobs compares an open lane with the jobs that were accepted for it in any cell.
func (m *model) checkJobs(in cell.ID, s *engine.State, l *engine.Lane) {
	t := m.tenants[l.ID.Tenant]
	ours := &t.lanes[l.ID.Class.Index()]
	if m.restored && ours.holder != in && l.Left() == 0 {
		return // opened by a control plane with outdated state, and still unused
	}
	l.List(0, func(j *engine.Job) bool {
		known := m.track(j)
		if known.tenant != t && !m.restored {
			m.fail("a new tenant inherits nothing",
				"%v in %s has %v of an earlier tenant", l.ID, in, j.ID)
		}
		m.updateJob(in, known, j)
		return true
	})
	// The cell that holds a lane may evict finished jobs. So may a full cell while it imports them.
	// A job that finishes in the entry that fences or opens the lane evicts others unobserved.
	mayEvict := ours.holder == in || m.has(tinyCellResults) || m.has(tinyAllowances) ||
		m.has(tinyResults) && ours.finished
	ours.finished = false
	for _, j := range ours.jobs {
		if !j.gone && s.Job(j.id) == nil {
			j.gone = true
			expired := j.expires != 0 && j.expires <= s.Time() // perhaps during the switch
			if !j.state.Ended() || !mayEvict && !expired {
				m.fail("no accepted job is lost", "%v is open in %s without %v, which was %v in %s",
					l.ID, in, j.id, j.state, ours.holder)
			}
		}
	}
	ours.holder = in
}

func (m *model) checkOwners() {
	for id, s := range m.cells {
		for i := range s.LaneCount() {
			if l := s.LaneAt(i); l.Mode == cell.ModeOpen && id != m.lostCell {
				m.checkOwner(id, l)
			}
		}
	}
}

// checkOwner checks that a cell may have a lane open.
func (m *model) checkOwner(in cell.ID, l *engine.Lane) {
	if t := m.tenants[l.ID.Tenant]; m.restored || t.deleted != 0 && t.erased.IsZero() {
		return // the control plane is behind the cells, or the cells are behind a deletion
	}
	if a, _ := m.control.AssignmentOf(l.ID); a.Cell != in {
		m.fail("every open lane is assigned to its cell",
			"%v is open in %s, and assigned to %q", l.ID, in, a.Cell)
	}
}

// checkErased checks the cells at the moment of a deletion receipt.
func (m *model) checkErased(t *tenant) {
	for id, s := range m.cells {
		for _, class := range cell.Classes() {
			if l := s.Lane(cell.Lane{Tenant: t.id, Class: class}); l != nil && l.Left() > 0 &&
				id != m.lostCell {
				m.fail("a deleted tenant leaves nothing behind",
					"%s has %d records of %v", id, l.Left(), l.ID)
			}
		}
	}
}

// checkDisks checks each cell's state and files at the end of a run. It takes the locks itself.
func (m *model) checkDisks() {
	for _, name := range cellNames {
		if name == m.lost() {
			continue
		}
		for _, marker := range m.erasedMarkers() {
			if m.nodes[name].disk.contains(marker) {
				m.fail("a deleted tenant leaves nothing behind",
					"the log of %s contains %s", name, marker)
			}
		}
		m.checkReplay(cell.ID(name), &m.nodes[name].disk)
	}
}

// checkReplay checks that the snapshot and the entries after it give the state of the whole log.
func (m *model) checkReplay(id cell.ID, d *disk) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.cells[id].Check(); err != nil {
		m.fail("a cell's state is consistent", "%s: %v", id, err)
	}
	if d.snapshot == nil {
		return
	}
	s, err := engine.Restore(m.cellLimits(), bytes.NewReader(d.snapshot))
	if err != nil {
		m.fail("a cell's state is consistent", "the snapshot of %s: %v", id, err)
		return
	}
	for _, data := range d.entries {
		s.Apply(s.Index()+1, must(engine.DecodeEntry(data)))
	}
	if s.Hash() != m.cells[id].Hash() {
		m.fail("a cell's state is consistent", "the snapshot of %s differs from its log", id)
	}
}

func (m *model) erasedMarkers() (markers []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for marker, t := range m.byMarker {
		if !t.erased.IsZero() {
			markers = append(markers, marker)
		}
	}
	return markers
}

// budgetSettleTime is how long a healthy cluster may take to divide a budget again.
const budgetSettleTime = 3 * time.Second

// budgetLedger tracks the budgets across all cells.
type budgetLedger struct {
	limits map[cell.Operation]cell.BudgetLimit
	starts []cell.Instant // of the rate budget's jobs
	// unsettled is when a cell's share last became outdated; zero once the shares have caught up.
	// Until then the manual allows a cell to go by its old share.
	staleSince time.Time
}

func (b *budgetLedger) markStale() { b.staleSince = time.Now() }

func (b *budgetLedger) follow(view state.View) {
	if b.limits == nil {
		b.limits = map[cell.Operation]cell.BudgetLimit{}
	}
	for _, id := range []cell.BudgetID{heldBudget, rateBudget} {
		if now, _ := view.Budget(id); now.Limit != b.limits[cell.Operation(id)] {
			b.limits[cell.Operation(id)] = now.Limit
			b.markStale()
		}
	}
}

// laneMoved notes that running jobs may have taken their units to another cell.
func (b *budgetLedger) laneMoved(l *engine.Lane) {
	if l.Count(engine.Leased) > 0 && l.HasOperation(heldBudget) {
		b.markStale()
	}
}

// checkBudget checks that a grant stays within the budget of its operation.
func (m *model) checkBudget(in cell.ID, at cell.Instant, granted *job) {
	b := &m.budgets
	lost, known := m.control.Cell(m.lostCell)
	if !b.staleSince.IsZero() {
		stableFor := min(time.Since(b.staleSince), m.faults.timeSinceLastFault())
		if stableFor < budgetSettleTime || known && lost.Phase != placement.PhaseAbandoned {
			return
		}
		b.staleSince, b.starts = time.Time{}, nil
	}
	limit, used := b.limits[granted.operation], int64(0)
	switch {
	case limit.Units == 0, limit.Scope != cell.BudgetShared:
		return
	case limit.Per > 0:
		b.starts = slices.DeleteFunc(append(b.starts, at), func(t cell.Instant) bool {
			return at.Sub(t) >= limit.Per
		})
		used = int64(len(b.starts))
	default:
		for _, j := range m.jobs {
			if j.operation == granted.operation && j.state == engine.Leased && !j.gone {
				used++
			}
		}
	}
	if used > limit.Units {
		m.fail("no budget is exceeded", "%s granted %v, which makes %d of %s with a limit of %v",
			in, granted.id, used, granted.operation, limit)
	}
}

// checkLogLine checks a line of an agent's log. It needs no lock.
func (w *world) checkLogLine(agent string, r slog.Record, attrs []slog.Attr) {
	if strings.HasPrefix(r.Message, "cannot send tenant changes") {
		w.masterKeys.lastWarning.Store(time.Now().UnixNano())
	}
	if r.Level >= slog.LevelError && agent != w.model.lost() {
		w.fail("agents log no errors", "%s: %s %v", agent, r.Message, attrs)
	}
}
