package leader

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// worker simulates a worker process. It polls while it has capacity, runs jobs, asks for more in
// its reports, repeats unanswered calls with the same sequence number, and extends its leases.
type worker struct {
	w        *simulation
	id       SessionID
	restarts bool // a new process replaces one that crashes
	offer    []cell.Operation
	group    cell.WorkerGroup
	classes  [2]bool
	slots    int
	prefetch int
	duration time.Duration
	every    time.Duration // between extensions; 0 for a third of the duration
	wait     time.Duration // poll timeout
	loseCall float64       // probability of losing a response
	noPolls  bool          // after the first poll, asks for jobs only in reports
	deaf     bool          // keeps running without extending leases
	prompt   bool          // stops cancelled jobs instead of finishing them
	polite   bool          // on drain, waits for its last poll instead of cancelling it
	insists  bool          // polls every ten seconds even without free slots
	slowness float64       // multiplies the run times of new attempts, unless it is 0
	broken   bool          // fails every attempt

	rejects func(*attempt) bool // if set, selects attempts that fail in 20 ms

	omitsStopped bool // its polls leave out the cancelled jobs that still run

	alive, draining bool
	seq, reportSeq  int64
	reportSeen      int64
	held            []*attempt // in arrival order
	running         int
	poll            *Call
	report          *Report // unanswered
}

// attempt is the worker's view of a lease.
type attempt struct {
	leased   Leased
	plan     *plan
	started  bool
	stopped  bool // by the cell
	aborted  bool // stopped before completion
	began    cell.Instant
	outcome  *Outcome
	cursor   time.Duration // an iterating job's progress
	asked    bool          // to yield
	reported bool          // in the unanswered report
}

func (w *simulation) worker(name string, slots, prefetch int) *worker {
	if w.side > 0 {
		name += "-there" // a worker uses one session in all cells
	}
	k := &worker{
		w: w, id: SessionID{Name: name}, offer: []cell.Operation{"op"},
		classes: [2]bool{true, true}, slots: slots, prefetch: prefetch, duration: 30 * time.Second,
		wait: 20 * time.Second,
	}
	w.workers = append(w.workers, k)
	return k
}

func (k *worker) start() *worker {
	k.alive = true
	k.ask()
	k.beat()
	if k.insists {
		k.keepPolling()
	}
	return k
}

// keepPolling announces the worker's operations every ten seconds, even while it is full.
func (k *worker) keepPolling() {
	k.w.after(10*time.Second, rankArrive, func() {
		if !k.alive {
			return
		}
		if k.poll == nil && k.freeLeases() <= 0 && !k.draining {
			k.seq++
			wait := k.wait
			k.wait = 0
			k.sendPoll(1)
			k.wait = wait
		}
		k.keepPolling()
	})
}

// beat extends the worker's leases before they expire.
func (k *worker) beat() {
	k.w.after(cmp.Or(k.every, k.duration/3), rankArrive, func() {
		if !k.alive {
			return
		}
		if len(k.held) > 0 && !k.deaf {
			k.send(0)
		}
		k.beat()
	})
}

func (k *worker) freeLeases() int {
	if k.draining {
		return 0
	}
	return k.slots + k.prefetch - len(k.held)
}

// ask polls if the worker has capacity and no open poll.
func (k *worker) ask() {
	if !k.alive || k.poll != nil || k.freeLeases() <= 0 || k.noPolls && k.seq > 0 {
		return
	}
	k.seq++
	k.sendPoll(k.freeLeases())
}

func (k *worker) sendPoll(want int) {
	p := &Poll{
		Session: k.id, Worker: k.id.Name, Operations: k.offer, Group: k.group, Classes: k.classes,
		Slots: int64(k.slots), Prefetch: int64(k.prefetch), Sequence: k.seq,
		ReportSequence: k.reportSeen, Want: want, Until: k.w.now.Add(k.wait),
		LeaseDuration: k.duration,
	}
	for _, a := range k.held {
		if !a.stopped || !k.omitsStopped {
			p.Held = append(p.Held, a.ref())
		}
	}
	c := &Call{Poll: p}
	k.poll = c
	k.w.call(c, func() { k.polled(c) })
}

// polled handles a poll's response, unless the network drops it.
func (k *worker) polled(c *Call) {
	if !k.alive || k.poll != c {
		return
	}
	if c.Err != nil || k.w.rng.Float64() < k.loseCall {
		k.poll = nil
		k.w.after(20*time.Millisecond, rankArrive, func() {
			if k.alive && k.poll == nil {
				k.sendPoll(max(1, k.freeLeases()))
			}
		})
		return
	}
	k.poll = nil
	k.take(c.Poll.Leases)
	if k.draining {
		k.handBack()
	}
	k.ask()
}

// abandon gives the open poll up, as when a connection breaks, and repeats it.
func (k *worker) abandon() {
	c := k.poll
	if c == nil || !k.alive {
		return
	}
	k.w.lead.Abandon(c)
	k.poll = nil
	k.w.after(20*time.Millisecond, rankArrive, func() {
		if k.alive && k.poll == nil {
			k.sendPoll(max(1, k.freeLeases()))
		}
	})
}

func (a *attempt) ref() LeaseRef { return LeaseRef{JobID: a.leased.JobID, Token: a.leased.Token} }

func (k *worker) find(ref LeaseRef) *attempt {
	for _, a := range k.held {
		if a.ref() == ref {
			return a
		}
	}
	return nil
}

func (k *worker) take(leases []Leased) {
	for _, le := range leases {
		a := &attempt{leased: le, plan: k.w.plans[le.JobID]}
		if k.find(a.ref()) != nil {
			continue
		}
		if k.id.Tenant != "" && k.id.Tenant != le.Lane.Tenant {
			k.w.tb.Fatalf("%s's worker was given a job of %s", k.id.Tenant, le.Lane.Tenant)
		}
		if !slices.Contains(k.offer, le.Spec.Operation) || !k.classes[le.Lane.Class.Index()] {
			k.w.tb.Fatalf("%s was given %s in %v", k.id.Name, le.Spec.Operation, le.Lane.Class)
		}
		k.held = append(k.held, a)
	}
	live := 0
	for _, a := range k.held {
		if a.outcome == nil { // the cell may have accepted an outcome whose response was lost
			live++
		}
	}
	// A new leader does not know the leases that migrated away, so it overestimates its sessions'
	// free slots until they finish.
	if live > k.slots+k.prefetch && (k.w.cellPair == nil || k.w.cellPair.faultFree) {
		k.w.tb.Fatalf("%s holds %d jobs with a capacity of %d", k.id.Name, live, k.slots+k.prefetch)
	}
	k.fill()
}

// fill starts jobs until the slots are full.
func (k *worker) fill() {
	for _, a := range k.held {
		if k.running >= k.slots || !k.alive {
			return
		}
		if a.started || a.stopped || a.outcome != nil {
			continue
		}
		k.begin(a)
	}
}

func (k *worker) begin(a *attempt) {
	p, w := a.plan, k.w
	a.started = true
	k.running++
	p.running++
	if p.started == 0 {
		p.started = w.now
	}
	w.starts = append(w.starts, start{at: w.now, plan: p, worker: k})
	if p.crashes {
		w.after(p.run, rankDone, func() {
			if k.alive {
				k.crash()
			}
		})
		return
	}
	began := w.now
	a.began = began
	k.iterate(a)
	run := time.Duration(float64(p.run-a.resumed()) * cmp.Or(k.slowness, 1))
	rejected := k.rejects != nil && k.rejects(a)
	if rejected {
		run = 20 * time.Millisecond
	}
	w.after(run, rankDone, func() {
		if a.aborted {
			return
		}
		p.running--
		if !k.alive {
			return
		}
		k.running--
		o := Outcome{
			JobID: p.id, Token: a.leased.Token, Kind: engine.OutcomeSuccess,
			RunTime: max(1, w.now.Sub(began)), Used: p.uses,
		}
		if k.broken || rejected {
			p.failed++
			o.Kind, o.Error = engine.OutcomeFailure, "no space left on device"
		} else if p.failures > 0 {
			p.failures--
			p.failed++
			o.Kind, o.Error = engine.OutcomeFailure, "it failed"
		}
		if p.throttle != nil {
			o.Delay = p.throttle()
			if o.Delay > 0 {
				o.Kind, o.Error = engine.OutcomeFailure, "429"
			}
		}
		a.outcome = &o
		k.fill()
		k.send(k.freed())
	})
}

// freed returns how many more jobs the worker can hold once its outcomes are reported.
func (k *worker) freed() int {
	n := k.freeLeases()
	for _, a := range k.held {
		if a.outcome != nil {
			n++
		}
	}
	if k.draining {
		return 0
	}
	return n
}

// send reports all outcomes and extends the rest, unless a report is unanswered: then it follows.
func (k *worker) send(want int) {
	if !k.alive || k.report != nil {
		return
	}
	k.reportSeq++
	r := &Report{Session: k.id, Sequence: k.reportSeq, Want: want}
	for _, a := range k.held {
		if a.outcome != nil {
			a.reported = true
			r.Outcomes = append(r.Outcomes, *a.outcome)
		} else {
			r.Extensions = append(r.Extensions, a.ref())
			a.describe(r)
		}
	}
	k.report = r
	k.sendReport()
}

func (k *worker) sendReport() {
	r := k.report
	c := &Call{Report: &Report{
		Session: r.Session, Sequence: r.Sequence, Want: r.Want, Outcomes: r.Outcomes,
		Extensions: r.Extensions, Handlers: r.Handlers, Checkpoints: slices.Clone(r.Checkpoints),
	}}
	k.w.call(c, func() {
		if k.w.cellPair != nil {
			k.w.cellPair.reported(k, r, c)
			return
		}
		k.reported(r, c)
	})
}

func (k *worker) reported(r *Report, c *Call) {
	w := k.w
	if c.Err == nil {
		for i, o := range c.Report.Outcomes {
			res := c.Report.Results[i]
			if res.Err == nil && !res.Duplicate && o.Kind == engine.OutcomeSuccess {
				w.plans[o.JobID].done++
			}
		}
	}
	if !k.alive || k.report != r {
		return
	}
	if c.Err != nil || w.rng.Float64() < k.loseCall {
		w.after(20*time.Millisecond, rankArrive, func() {
			if k.alive && k.report == r {
				k.sendReport()
			}
		})
		return
	}
	k.report = nil
	k.reportSeen = r.Sequence
	k.held = slices.DeleteFunc(k.held, func(a *attempt) bool { return a.reported })
	for _, x := range c.Report.Cancels {
		if a := k.find(x); a != nil {
			k.stop(a)
		}
	}
	for _, a := range k.held {
		a.asked = slices.Contains(c.Report.Yields, a.ref())
	}
	k.take(c.Report.Leases)
	more := false
	for _, a := range k.held {
		more = more || a.outcome != nil
	}
	if more {
		k.send(k.freed())
	}
	k.ask()
}

// stop handles revoked leases. Unstarted jobs are dropped. Running jobs finish, unless the worker
// is prompt and stops them.
func (k *worker) stop(a *attempt) {
	a.stopped = true
	if a.outcome != nil || a.started && !k.prompt {
		return
	}
	a.outcome = &Outcome{JobID: a.leased.JobID, Token: a.leased.Token, Kind: engine.OutcomeRelease}
	if a.started {
		a.aborted = true
		a.plan.running--
		k.running--
		a.outcome.RunTime = k.w.now.Sub(a.began)
	}
}

// kill stops the worker without notifying the cell.
func (k *worker) kill() {
	k.alive = false
	for _, a := range k.held {
		if a.started && a.plan.crashes {
			a.plan.running--
		}
	}
	k.poll, k.report, k.held, k.running = nil, nil, nil, 0
}

// drain stops polling and releases the unstarted jobs.
func (k *worker) drain() {
	if !k.alive {
		return
	}
	k.draining = true
	if k.poll != nil && !k.polite {
		k.w.lead.Abandon(k.poll)
		k.poll = nil
	}
	k.handBack()
}

func (k *worker) handBack() {
	for _, a := range k.held {
		if !a.started && a.outcome == nil {
			a.outcome = &Outcome{
				JobID: a.leased.JobID, Token: a.leased.Token, Kind: engine.OutcomeRelease,
			}
		}
	}
	k.send(0)
}
