package change

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// workersMax limits the workers that have a record, of about 300 bytes. Further ones have no row
	// and no fault. At most goneMax of them have left.
	workersMax, goneMax = 16384, 256
	// A worker that has left is listed for goneFor, or for as long as its slots are missing.
	goneFor = 2 * time.Minute
	// FaultsMax limits the workers of a report that have a fault or are suspected of one.
	FaultsMax = 64
	// A tenant's jobs are compared with other tenants' once in strangerPause for each worker.
	strangerPause = 30 * time.Second
)

// WorkerFault is a worker that has a fault, or is only suspected of one if Fault is Healthy.
type WorkerFault struct {
	Row

	ID    WorkerID
	Since cell.Instant
	Slots int64 // that its jobs hold
	Offer uint64
}

// workers holds the records of a cell's workers.
type workers struct {
	bySession map[string]*worker
	all       []*worker
	names     map[string]int // the number of records with each
	latest    latestAttempts
	gone      int

	visit workerVisit
}

// workerVisit is the workers' part of the round in progress.
type workerVisit struct {
	next   int
	faults []WorkerFault
	census census
	// The suspects are workers whose running jobs are overdue. They and all other workers have these
	// numbers of overdue jobs.
	suspects           []WorkerFault
	suspected, general int

	smallHeld int64 // see [Report.SmallHeld]
}

// worker returns a record, or nil if there are too many.
func (t *Table) worker(id WorkerID) *worker {
	ws := &t.workers
	if w := ws.bySession[id.Session]; w != nil || len(ws.all) == workersMax || id.Session == "" {
		return w
	}
	if ws.bySession == nil {
		ws.bySession, ws.names = map[string]*worker{}, map[string]int{}
	}

	w := &worker{Record: t.newRecord(), id: WorkerID{strings.Clone(id.Session), strings.Clone(id.Name)}}
	ws.bySession[w.id.Session] = w
	ws.all = append(ws.all, w)
	ws.names[w.id.Name]++
	return w
}

// Activity returns a worker's recent attempts.
func (t *Table) Activity(now cell.Instant, session string) Activity {
	if w := t.workers.bySession[session]; w != nil {
		return w.activity(now)
	}
	return Activity{}
}

func (ws *workers) ended(now cell.Instant, w *worker, a *Attempt) {
	w.count(now, a.Ran, a.Failed || a.Lost)
	if a.Lost {
		return // a dead worker needs no comparison
	}

	own := latest{at: now, worker: w, seconds: float32(a.Ran.Seconds()), failed: a.Failed}
	if !a.Failed {
		w.streak.succeed(now, a, ws.latest.reference(now, w, a.Tenant, a.Operation))
		if w.streak.slow == 0 || (w.fault == Healthy && !w.streak.suspected(now)) {
			ws.latest.succeed(a.Operation, own)
		}
	}

	own.key = keyOf(a.Tenant, a.Operation)
	peer := ws.latest.replace(own)

	// Small tenants rarely have two jobs in a row. Many such tenants together are evidence too.
	if bit := uint64(1) << (own.key % 64); peer.worker == nil && w.tenants&bit == 0 {
		w.tenants |= bit
		own.key = keyOf("", a.Operation)
		peer = ws.latest.replace(own)
	}
	if peer.worker != nil && peer.worker != w {
		pair(&own, &peer)
	}
}

// Workers ends the round for up to count further workers, and reports whether more remain.
func (t *Table) Workers(count int, sample func(session string) WorkerSample) bool {
	ws, r := &t.workers, &t.round
	for ; count > 0 && ws.visit.next < len(ws.all); count-- {
		w := ws.all[ws.visit.next]
		s := sample(w.id.Session)
		ws.setGone(r.now, w, s.Gone)

		missed := r.last.CapacityFell() || r.now.Sub(w.gone) < goneFor
		if s.Gone && s.Running == 0 && (!missed || ws.gone > goneMax) {
			ws.removeNext()
			continue
		}

		ws.observe(r, w, &s, t.findOverdue(w, s.Jobs))
		ws.visit.next++
	}
	return ws.visit.next < len(ws.all)
}

func (ws *workers) setGone(now cell.Instant, w *worker, gone bool) {
	switch {
	case gone && w.gone == 0:
		w.gone = now
		ws.gone++
	case !gone && w.gone != 0:
		w.gone = 0
		ws.gone--
	}
}

func (ws *workers) removeNext() {
	w, last := ws.all[ws.visit.next], len(ws.all)-1
	ws.all[ws.visit.next], ws.all[last] = ws.all[last], nil
	ws.all = ws.all[:last]
	ws.gone--

	delete(ws.bySession, w.id.Session)
	ws.names[w.id.Name]--
	if ws.names[w.id.Name] == 0 {
		delete(ws.names, w.id.Name)
	}
}

func (ws *workers) observe(r *round, w *worker, s *WorkerSample, o overdueJobs) {
	sample := Sample{Slots: float64(s.Running)}
	for _, j := range s.Jobs {
		sample.RunningFor += j.For / time.Duration(len(s.Jobs))
	}

	row := Row{
		Kind: Worker, Name: w.id.Name, Gone: s.Gone,
		Comparison: w.observe(r.interval, sample, w.fault != Healthy || s.Gone),
	}
	row.Now[Waiting], row.Usual[Waiting] = Unknown, Unknown

	w.pairs.fade(r.interval)
	if r.now/cell.Instant(strangerPause) != r.previous()/cell.Instant(strangerPause) {
		w.tenants = 0
	}
	if s.Gone {
		w.fault = Healthy
		ws.rank(r, w, row)
		return
	}

	ws.visit.census.add(&row.Comparison)
	found := WorkerFault{Row: row, ID: w.id, Slots: s.Running, Offer: s.Offer}
	found.Fault = w.judge(&row.Comparison)
	if s.Slowed {
		found.Fault = Failing
	}
	w.streak.review(r.now, &o, len(s.Jobs))
	switch v := &ws.visit; {
	case w.small(r, &row.Comparison) && found.Fault != Failing:
		w.fault = Healthy
		v.smallHeld += s.Running
		ws.rank(r, w, row)
	case found.Fault != Healthy:
		if found.Fault == Failing {
			found.Usual[Failed] = w.pairs.won / max(1, w.pairs.all())
		} else {
			found.Usual[Run] = w.pairs.peerSeconds / w.pairs.all()
		}
		ws.conclude(r, w, found)
	case w.streak.suspected(r.now):
		found.Fault = w.streak.fault(&row.Comparison, w.fault)
		found.Usual[Run] = w.streak.peerRun
		v.suspects = append(v.suspects, found)
		v.suspected += o.overdue
	default:
		v.general += o.overdue
		w.fault = Healthy
		ws.rank(r, w, row)
	}
}

func (r *round) previous() cell.Instant {
	return r.now.Add(-time.Duration(float64(r.interval.seconds) * float64(time.Second)))
}

// conclude records a worker's fault, or a suspicion.
func (ws *workers) conclude(r *round, w *worker, found WorkerFault) {
	if w.fault == Healthy {
		w.since = r.now
	}
	w.fault, found.Since = found.Fault, w.since

	found.Changed.addIf(Failed, found.Fault == Failing)
	found.Changed.addIf(Run, found.Fault != Failing)

	ws.rank(r, w, found.Row)
	ws.visit.faults = append(ws.visit.faults, found)
}

// rank considers a worker for the report. Workers mostly reflect the jobs that they get, so their
// changes count less than those of tenants and operations unless they have a fault.
func (ws *workers) rank(r *round, w *worker, row Row) {
	const faultSize, reflected = 4, 0.2

	if row.Fault == Healthy {
		row.dismissMix(&r.last.Total)
	}

	row.Size = row.size(&r.last.Total, r.last.Capacity)
	switch {
	case row.Fault != Healthy:
		row.Size += faultSize
	case row.Gone && r.last.CapacityFell():
		row.Size = 1 - r.last.Capacity/r.last.UsualCapacity
	case row.Gone, row.New:
		return // the overview's events name the workers that come and go
	default:
		row.Size *= reflected
	}

	if ws.names[w.id.Name] > 1 {
		row.Name += "/" + w.id.Session
	}
	r.ranking.add(&row)
}

// finish decides on the suspects, and returns the faults. Overdue jobs point to their workers only
// if the other workers have fewer.
func (ws *workers) finish(r *round) []WorkerFault {
	v := &ws.visit
	for _, s := range v.suspects {
		w := ws.bySession[s.ID.Session]
		if v.suspected < v.general && w.fault == Healthy {
			s.Fault, s.Usual = Healthy, w.past()
			s.Usual[Waiting] = Unknown
			ws.rank(r, w, s.Row)
			continue
		}

		ws.conclude(r, w, s)
	}

	// If most workers have changed alike, one stands for all.
	if 2*r.ranking.notable[Worker] > int64(len(ws.all)) {
		listed := false
		r.ranking.remove(func(row Row) bool {
			alike := row.Kind == Worker && row.Fault == Healthy && !row.Gone
			repeated := alike && listed
			listed = listed || alike
			return repeated
		})
	}

	slices.SortFunc(v.faults, func(a, b WorkerFault) int {
		return cmp.Or(cmp.Compare(min(b.Fault, 1), min(a.Fault, 1)), cmp.Compare(b.Slots, a.Slots),
			cmp.Compare(a.ID.Session, b.ID.Session))
	})
	return slices.Clone(v.faults[:min(len(v.faults), FaultsMax)])
}
