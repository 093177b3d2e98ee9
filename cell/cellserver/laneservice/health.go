package laneservice

import (
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// HealthWindow is the period of a lane's figures, and healthWindows the number of periods
	// reported. Those periods, plus the time that a breach must last, fit in a migration's default
	// observation time for a class. A source lane is measured for two periods before it is fenced.
	HealthWindow  = 5 * time.Second
	healthWindows = 2
	// healthSlice is the resolution of a window's boundaries.
	healthSlice  = time.Second
	windowSlices = int64(HealthWindow / healthSlice)
	healthSlices = healthWindows*windowSlices + 1 // plus the current, incomplete slice
	// waitSamples is the number of wait times kept per slice. More starts are sampled.
	waitSamples = 100
	// healthLanesMax limits the measured lanes, at up to 10 KiB each. It exceeds the number
	// observed at a time. Beyond it, the lane whose measurement began first is dropped.
	healthLanesMax = 64
)

// health measures the lanes of a migration: tracked lanes while they are open, and fenced lanes up
// to their fence. Every replica measures as it applies entries, in the log's time, so a new leader
// knows as much as the previous one. A restarted replica knows only the entries that it has applied
// since. The cell's lock guards it.
type health map[cell.Lane]*laneHealth

// laneHealth holds one lane's recent activity, in slices of time.
type laneHealth struct {
	began cell.Instant
	// Jobs ready before this time waited elsewhere, or while none could start; 0 if there are none.
	opened cell.Instant
	closed bool  // the lane is not open, so its figures are frozen
	ready  int64 // ready jobs after the last entry
	first  int64 // the first complete slice
	slice  int64 // the current slice: the time divided by healthSlice
	slices [healthSlices]healthCount
	jobs   jobTotals
}

// healthCount is a lane's activity in one slice.
type healthCount struct {
	ended, failed, started int64
	waits                  []time.Duration // a sample
	known                  int64           // the number of starts that waits is a sample of
	readyLeast             int64
	jobs                   jobCount
}

// applied measures an entry's effect on migrating lanes, and starts or stops measuring the lanes
// that it changes.
func (h health) applied(state *engine.State, a *replica.Applied) {
	now := state.Time()
	for i, f := range a.Entry.Facts {
		r := &a.Results[i]
		if r.Err != nil || r.Duplicate {
			continue
		}

		switch f := f.(type) {
		case *engine.TrackFact:
			h.follow(state.Lane(f.Lane), now, 0)
		case *engine.GrantFact:
			if j, m := h.measured(state, f.ID); m != nil && !f.Resume {
				m.grant(now, j)
			}
		case *engine.OutcomeFact:
			if j, m := h.measured(state, f.ID); m != nil {
				m.end(now, f.CountsAs())
				m.countJob(now, j, f)
			}
		}
	}

	for _, id := range a.Lanes {
		h.follow(state.Lane(id), now, now)
	}

	for id, m := range h { // order-free: each lane is independent
		m.setReady(now, readyJobs(state.Lane(id)))
	}
}

// measured returns a job and its lane's measurements, which are nil if the lane is not measured.
func (h health) measured(state *engine.State, id cell.JobID) (*engine.Job, *laneHealth) {
	if len(h) == 0 {
		return nil, nil
	}
	j := state.Job(id)
	if j == nil {
		return nil, nil
	}
	return j, h[j.Lane.ID]
}

// healthOf starts measuring a restored state. It visits every tenant, so it is called before the
// state is shared.
func healthOf(state *engine.State) health {
	h, now := health{}, state.Time()
	for i := range state.LaneCount() {
		h.follow(state.LaneAt(i), now, now)
	}
	return h
}

// follow starts measuring a tracked lane, resumes when it reopens, freezes a fenced or standby
// lane, and drops any other. opened is the time when the lane was opened, or 0 if it was already
// open.
func (h health) follow(l *engine.Lane, now, opened cell.Instant) {
	m := h[l.ID]
	switch {
	case l.Mode == cell.ModeFenced || l.Mode == cell.ModeStandby:
		if m != nil && !m.closed {
			m.roll(now)
			m.closed = true
		}
	case l.Mode != cell.ModeOpen || !l.Tracked:
		delete(h, l.ID)
	case m != nil:
		m.closed, m.opened = false, max(m.opened, opened)
	default:
		h.add(l, now, opened)
	}
}

func (h health) add(l *engine.Lane, now, opened cell.Instant) {
	if len(h) >= healthLanesMax {
		var oldest cell.Lane
		for id, m := range h { // order-free: any of the oldest may be evicted
			if h[oldest] == nil || m.began < h[oldest].began {
				oldest = id
			}
		}
		delete(h, oldest)
	}

	at := sliceOf(now)
	m := &laneHealth{began: now, opened: opened, first: at + 1, slice: at, ready: readyJobs(l)}
	m.present().readyLeast = m.ready
	m.jobs.since = opened
	h[l.ID] = m
}

// readyJobs counts ready jobs outside the overflow queue, whose waits say nothing about the cell.
func readyJobs(l *engine.Lane) int64 {
	_, sidelined := l.Sidelined()
	return l.Count(engine.Ready) - sidelined
}

func sliceOf(at cell.Instant) int64 { return int64(at) / int64(healthSlice) }

func (h *laneHealth) at(slice int64) *healthCount { return &h.slices[slice%healthSlices] }

func (h *laneHealth) present() *healthCount { return h.at(h.slice) }

// roll advances to the slice of now. It never goes back.
func (h *laneHealth) roll(now cell.Instant) {
	to := sliceOf(now)
	for h.slice = max(h.slice, to-healthSlices); h.slice < to; {
		h.slice++
		c := h.present()
		*c = healthCount{waits: c.waits[:0], readyLeast: h.ready}
	}
}

// grant records a job's start. The wait is unknown for a job that was requeued without a delay.
func (h *laneHealth) grant(now cell.Instant, j *engine.Job) {
	if h.closed {
		return
	}

	h.roll(now)
	c := h.present()
	c.started++
	since := j.WakeAt
	if j.Attempt == 1 {
		since = max(j.Created, j.WakeAt)
	}
	if since == 0 || since < h.opened || j.Spec.Sidelined {
		return
	}

	c.known++
	wait := max(0, now.Sub(since))
	if len(c.waits) < waitSamples {
		c.waits = append(c.waits, wait)
	} else if i := rand.Int64N(c.known); i < waitSamples {
		c.waits[i] = wait
	}
}

// end records the end of an attempt. A released or preempted attempt counts as neither success nor
// failure.
func (h *laneHealth) end(now cell.Instant, kind engine.OutcomeKind) {
	failed := isFailure(kind)
	if h.closed || (!failed && kind != engine.OutcomeSuccess) {
		return
	}
	h.roll(now)
	c := h.present()
	c.ended++
	if failed {
		c.failed++
	}
}

func isFailure(kind engine.OutcomeKind) bool {
	return kind == engine.OutcomeFailure || kind == engine.OutcomeFatal ||
		kind == engine.OutcomeLoss || kind == engine.OutcomeCrash
}

// setReady records the number of ready jobs after an entry.
func (h *laneHealth) setReady(now cell.Instant, ready int64) {
	if h.closed {
		return
	}
	h.roll(now)
	h.ready = ready
	h.present().readyLeast = min(h.present().readyLeast, ready)
}

// discount excludes ready jobs that no free slot would start, since their wait says nothing about
// the cell. Only the leader's scheduler knows them, so they are sampled whenever the lane is
// described, which a migration requests every second. h may be nil.
func (h *laneHealth) discount(now cell.Instant, blocked, unserved int64) {
	if h == nil || h.closed {
		return
	}
	h.roll(now)
	h.present().readyLeast = min(h.present().readyLeast, max(0, h.ready-blocked-unserved))
	if blocked > 0 {
		h.opened = now
	}
}

// report returns the last complete windows before now, or before the lane was closed. It returns
// nil for a lane that is not measured.
func (h *laneHealth) report(now cell.Instant) *pb.LaneHealth {
	if h == nil {
		return nil
	}
	if !h.closed {
		h.roll(now)
	}
	out := &pb.LaneHealth{Window: durationpb.New(HealthWindow)}
	for end := h.slice; len(out.GetWindows()) < healthWindows &&
		end-windowSlices >= h.first; end -= windowSlices {
		out.Windows = append(out.Windows, h.window(end-windowSlices, end))
	}
	return out
}

// window adds up slices.
func (h *laneHealth) window(from, to int64) *pb.LaneWindow {
	w := &pb.LaneWindow{ReadyLeast: h.at(from).readyLeast}
	var waits []time.Duration
	for n := from; n < to; n++ {
		c := h.at(n)
		w.Ended += c.ended
		w.EndedBadly += c.failed
		w.Started += c.started
		w.Waits += c.known
		w.ReadyLeast = min(w.ReadyLeast, c.readyLeast)
		waits = append(waits, c.waits...)
	}

	if len(waits) > 0 {
		slices.Sort(waits)
		w.WaitP99 = durationpb.New(replica.Percentile(waits, 99))
	}
	return w
}

// Health returns the recent windows of a lane, or nil if the lane is not being measured.
func (s *Service) Health(v replica.View, lane cell.Lane) *pb.LaneHealth {
	return s.health[lane].report(max(s.replica.Now(), v.State.Time()))
}
