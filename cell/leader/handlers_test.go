package leader

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// crash kills the worker, and starts another in its place if it has a supervisor.
func (k *worker) crash() {
	w := k.w
	k.kill()
	w.crashed++
	if k.restarts {
		w.after(time.Second, rankArrive, func() {
			w.sdkWorker(fmt.Sprint("restarted-", w.pushed), k.slots)
		})
	}
}

// sdkWorker starts a supervised worker that calls as often as an SDK does.
func (w *simulation) sdkWorker(name string, slots int) *worker {
	k := w.worker(name, slots, 2)
	k.every, k.restarts, k.insists = time.Second, true, true
	return k.start()
}

// resumed returns how much of the job earlier attempts did.
func (a *attempt) resumed() time.Duration {
	d, _ := time.ParseDuration(string(a.leased.Checkpoint.Data))
	return d
}

func (a *attempt) checkpoint() engine.Payload {
	return engine.Payload{Kind: engine.PayloadData, Data: []byte(a.cursor.String())}
}

// iterate takes the job's steps like the SDKs' iteration helpers.
func (k *worker) iterate(a *attempt) {
	p, w := a.plan, k.w
	a.cursor = a.resumed() + w.now.Sub(a.began)
	if p.step == 0 || a.aborted || a.outcome != nil || !k.alive {
		return
	}
	if !a.asked {
		w.after(p.step, rankArrive, func() { k.iterate(a) })
		return
	}
	a.aborted, p.running, k.running = true, p.running-1, k.running-1
	a.outcome = &Outcome{
		JobID: p.id, Token: a.leased.Token, Kind: engine.OutcomeRelease,
		RunTime: w.now.Sub(a.began), Checkpoint: a.checkpoint(),
	}
	k.fill()
	k.send(k.freed())
}

// describe adds the handler's state to an extension, as an SDK does.
func (a *attempt) describe(r *Report) {
	if r.Handlers == nil {
		r.Handlers = map[LeaseRef]Handler{}
	}
	iterates := a.started && a.plan.step > 0
	r.Handlers[a.ref()] = (Handler{CanYield: iterates})
	if iterates {
		r.Checkpoints = append(r.Checkpoints, Checkpoint{LeaseRef: a.ref(), State: a.checkpoint()})
	}
}

// handlersSimulation has the default settings and the given tenants.
func handlersSimulation(t *testing.T, seed uint64, tenants ...cell.TenantID) *simulation {
	t.Helper()
	w := newSimulation(t, DefaultConfig(), engine.DefaultLimits(), seed)
	w.commit = func() time.Duration { return 2 * time.Millisecond }
	w.idleAllowed = true
	for _, id := range tenants {
		w.tenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault})
	}
	w.runFor(time.Second)
	return w
}

func (w *simulation) submitMany(n int, p plan, spec engine.Spec) []*plan {
	p.class = max(p.class, cell.ClassInteractive)
	jobs := make([]job, n)
	for i := range jobs {
		jobs[i] = job{p, spec}
	}
	return w.submit(jobs...)
}

func iterating(tenant cell.TenantID, class cell.Class) plan {
	return plan{tenant: tenant, class: class, run: 10 * time.Minute, step: time.Second}
}

func (w *simulation) runningOf(tenant cell.TenantID) (n int) {
	for _, p := range w.order {
		if tenant == "" || p.tenant == tenant {
			n += p.running
		}
	}
	return n
}

func TestNewcomersStartBesideIteratingJobs(t *testing.T) {
	for name, c := range map[string]struct {
		floods, slots int
		class         cell.Class // of the floods
		run           time.Duration
	}{
		"short newcomers":       {1, 32, cell.ClassInteractive, 200 * time.Millisecond},
		"long newcomers":        {1, 8, cell.ClassInteractive, time.Minute},
		"a flood of batch jobs": {1, 8, cell.ClassBatch, time.Minute},
		"a flood in every slot": {8, 8, cell.ClassInteractive, 10 * time.Second},
		"two slots":             {1, 2, cell.ClassInteractive, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			w := handlersSimulation(t, 1)
			w.unchecked = true
			w.sdkWorker("w1", c.slots/2)
			w.sdkWorker("w2", c.slots/2)
			add := func(name string, i int) cell.TenantID {
				id := cell.TenantID(fmt.Sprint(name, i))
				w.tenant(tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault})
				w.runFor(10 * time.Millisecond)
				return id
			}
			var floods []cell.TenantID
			for i := range c.floods {
				floods = append(floods, add("flood", i))
			}
			for _, id := range floods {
				w.submitMany(3*c.slots/c.floods, iterating(id, c.class), engine.Spec{})
			}
			busy, samples, longest := 0, 0, time.Duration(0)
			for i := range testenv.Size(10, 25) {
				for range 300 {
					w.runFor(100 * time.Millisecond)
					busy, samples = busy+w.runningOf(""), samples+c.slots
				}
				p := w.submitMany(1, plan{tenant: add("newcomer", i), run: c.run}, engine.Spec{})[0]
				w.after(5*time.Second, rankArrive, func() {
					longest = max(longest, p.started.Sub(p.at))
					if p.started == 0 {
						x, _ := w.lead.Query().Explain(w.now, p.tenant, p.id)
						t.Errorf("%s has not started after 5 s: %s", p.name, x.Message)
					}
				})
			}
			use := 100 * float64(busy) / float64(samples)
			t.Logf("longest wait %v, slots %.1f%% busy", longest, use)
			// The floor keeps about one slot idle beside these newcomers, if there are four or more.
			want := 95.0
			if c.slots >= 4 {
				want *= float64(c.slots-1) / float64(c.slots)
			}
			if use < want {
				t.Errorf("slots must be %.0f%% busy", want)
			}
			w.runFor(time.Hour)
			for _, p := range w.order {
				if j := w.state.Job(p.id); j.State != engine.Succeeded || j.Failed+j.Lost > 0 {
					t.Errorf("%s is %v, failed %d, lost %d", p.name, j.State, j.Failed, j.Lost)
				}
			}
		})
	}
}

func TestYieldsEndAtTheFairShare(t *testing.T) {
	plain := func(id cell.TenantID) tenancy.TenantPolicy {
		return tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault}
	}
	heavy, reserved, member, colleague := plain("B"), plain("A"), plain("B"), plain("C")
	heavy.Weight *= 3
	reserved.Reservation[cell.ClassInteractive.Index()] = 8e6
	member.Organization, colleague.Organization = "O", "O"
	for name, c := range map[string]struct {
		tenants []tenancy.TenantPolicy

		keeps int // of A's 12 slots
	}{
		"equal weights": {tenants: []tenancy.TenantPolicy{plain("A"), plain("B")}, keeps: 6},
		"weights":       {tenants: []tenancy.TenantPolicy{plain("A"), heavy}, keeps: 3},
		"reservation":   {tenants: []tenancy.TenantPolicy{reserved, plain("B")}, keeps: 10},
		"organization":  {tenants: []tenancy.TenantPolicy{plain("A"), member, colleague}, keeps: 6},
	} {
		t.Run(name, func(t *testing.T) {
			w := handlersSimulation(t, 1)
			w.organization(tenancy.OrganizationPolicy{
				Organization: "O", Weight: cell.WeightDefault,
			})
			for _, p := range c.tenants {
				w.runFor(time.Second)
				w.tenant(p)
			}
			w.sdkWorker("w", 12)
			w.runFor(time.Second)
			w.submitMany(13, iterating("A", 0), engine.Spec{})
			w.runFor(10 * time.Second)
			w.restart()
			for _, p := range c.tenants[1:] {
				w.submitMany(13, iterating(p.Tenant, 0), engine.Spec{})
			}
			w.runFor(20 * time.Second)
			starts := len(w.starts)
			w.runFor(20 * time.Second)
			if w.runningOf("A") != c.keeps || len(w.starts) != starts {
				t.Errorf("A runs %d of %d jobs, want %d; %d started later, want none",
					w.runningOf("A"), w.runningOf(""), c.keeps, len(w.starts)-starts)
			}
		})
	}
}

func TestJobsWithDeadlinesAreNotAskedToYield(t *testing.T) {
	w := handlersSimulation(t, 1, "A", "B")
	w.sdkWorker("w", 2)
	w.submitMany(2, iterating("A", 0), engine.Spec{Deadline: w.now.Add(5 * time.Second)})
	w.runFor(10 * time.Second)
	w.submitMany(1, plan{tenant: "B", run: time.Minute}, engine.Spec{})
	w.runFor(10 * time.Second)
	if w.runningOf("A") != 2 {
		t.Errorf("A runs %d jobs, want 2", w.runningOf("A"))
	}
}

func TestCheckpointsHaveLimits(t *testing.T) {
	w := handlersSimulation(t, 1)
	w.tenant(tenancy.TenantPolicy{Tenant: "A", Weight: cell.WeightDefault, BacklogBytesMax: 1200})
	k := w.sdkWorker("w", 1)
	w.runFor(time.Second)
	w.submitMany(2, plan{tenant: "A", run: time.Hour}, engine.Spec{})
	w.runFor(time.Second)
	full := engine.Payload{
		Kind: engine.PayloadData, Data: bytes.Repeat([]byte{1}, admit.CheckpointBytesMax),
	}
	store := func() Checkpoint {
		r := &Report{
			Session: k.id, Checkpoints: []Checkpoint{{LeaseRef: k.held[0].ref(), State: full}},
		}
		w.call(&Call{Report: r}, nil)
		w.runFor(5 * time.Millisecond)
		return r.Checkpoints[0]
	}
	limitOf := func(x Checkpoint) string {
		if e, ok := errors.AsType[*cell.LimitError](x.Err); ok {
			return e.Limit
		}
		return fmt.Sprint(x.Err)
	}
	_, before := w.state.Live()
	if x := store(); !x.Stored {
		t.Fatalf("a running job of a full lane cannot store its checkpoint: %v", x.Err)
	}
	if _, after := w.state.Live(); after-before != admit.CheckpointBytesMax {
		t.Errorf("the backlog grew by %d bytes", after-before)
	}
	stored := 0
	for x := store(); limitOf(x) != "checkpoint_rate_max"; x = store() {
		stored++
		if !x.Stored || stored > 1000 {
			t.Fatalf("after %d checkpoints: %v", stored, x.Err)
		}
	}
	a := k.held[0]
	a.aborted, a.plan.running, k.running = true, 0, 0
	a.outcome = &Outcome{
		JobID: a.plan.id, Token: a.leased.Token, Kind: engine.OutcomeRelease, Delay: time.Hour,
	}
	w.runFor(5 * time.Second)
	if got := limitOf(store()); got != "backlog_bytes_max" {
		t.Errorf("a second job's checkpoint beyond the overdraft: %s", got)
	}
}

func TestHungHandlersTimeOut(t *testing.T) {
	w := handlersSimulation(t, 1, "A", "B")
	old := w.sdkWorker("old", 4) // it extends its leases forever, and keeps offering 4 slots
	spec := engine.Spec{ExecutionTimeout: time.Second, Retry: engine.Retry{AttemptsMax: 1}}
	hung := w.submitMany(4, plan{tenant: "A", run: 10 * time.Minute}, spec)
	w.runFor(9 * time.Second)
	if j := w.state.Job(hung[0].id); j.State != engine.Leased {
		t.Fatalf("within the grace period, the job is %v", j.State)
	}
	w.runFor(time.Minute)
	for _, p := range hung {
		j := w.state.Job(p.id)
		if j.State != engine.Failed || !strings.Contains(j.Error, "timeout of 1s") {
			t.Errorf("%s is %v: %s", p.name, j.State, j.Error)
		}
	}
	other := w.submitMany(1, plan{tenant: "B", run: time.Millisecond}, spec)[0]
	w.runFor(time.Minute)
	if len(old.held) != 4 || w.state.Job(other.id).State != engine.Ready {
		t.Errorf("the hung worker holds %d jobs, and B's is %v",
			len(old.held), w.state.Job(other.id).State)
	}
	w.runFor(10 * time.Minute)
	if other.done != 1 {
		t.Error("the worker got no job after its handlers had returned")
	}
}

// A new leader learns of a cancelled handler only through its worker's lease extensions.
func TestCancelledHandlerKeepsItsSlot(t *testing.T) {
	w := handlersSimulation(t, 1, "A", "B")
	w.sdkWorker("w", 1)
	stubborn := w.submitMany(1, plan{tenant: "A", run: 10 * time.Minute}, engine.Spec{})[0]
	w.runFor(time.Second)
	w.call(&Call{Cancel: &Cancel{Tenant: "A", JobID: stubborn.id}}, nil)
	w.runFor(time.Second)
	w.restart()
	w.runFor(time.Minute)
	other := w.submitMany(1, plan{tenant: "B", run: time.Second}, engine.Spec{})[0]
	w.runFor(time.Minute)
	if j := w.state.Job(other.id); j.Attempt != 0 {
		t.Errorf("B's job is %v while the cancelled handler still runs", j.State)
	}
	w.runFor(10 * time.Minute)
	if other.done != 1 {
		t.Error("the worker got no job after its handler had returned")
	}
}

func TestLostWorkerIsNotATimeout(t *testing.T) {
	w := handlersSimulation(t, 1, "A")
	k := w.sdkWorker("w", 1)
	p := w.submitMany(1, plan{tenant: "A", run: time.Hour}, engine.Spec{
		ExecutionTimeout: 2 * time.Second,
	})[0]
	w.runFor(time.Second)
	k.kill()
	w.runFor(time.Minute)
	if j := w.state.Job(p.id); j.Failed != 0 || j.Lost != 1 {
		t.Errorf("failed %d, lost %d", j.Failed, j.Lost)
	}
}

func TestOnlyCrashingJobsAreQuarantined(t *testing.T) {
	worst := 0
	for seed := range uint64(24) {
		w := handlersSimulation(t, seed, "A", "B")
		w.unchecked = seed > 1
		for i := range 1 + seed%3 {
			w.sdkWorker(fmt.Sprint("w", i), 8)
		}
		healthy := []time.Duration{
			time.Second, 5 * time.Second, 20 * time.Second, 3 * time.Minute,
		}[seed/3%4]
		for range 3 {
			w.submitMany(20, plan{tenant: "B", run: healthy}, engine.Spec{})
			w.submitMany(1,
				plan{tenant: "A", run: time.Duration(1 + w.rng.Int64N(3e9)), crashes: true},
				engine.Spec{})
			w.runFor(time.Duration(seed/12) * 5 * time.Minute)
		}
		w.runFor(10*time.Minute + 30*healthy + 2*probationPause)
		for _, p := range w.order {
			j := w.state.Job(p.id)
			if p.crashes && j.State != engine.Quarantined || !p.crashes && p.done != 1 {
				t.Errorf("seed %d: %s is %v, lost %d, crashes %d",
					seed, p.name, j.State, j.Lost, j.Crashes)
			}
		}
		worst = max(worst, w.crashed)
	}
	t.Logf("three jobs crashed at most %d workers", worst)
	if worst > 12 {
		t.Error("they may crash 12")
	}
}

func TestInnocentSuspectBlocksItsWorkerBriefly(t *testing.T) {
	w := handlersSimulation(t, 1, "A", "B")
	long := w.submitMany(1, plan{tenant: "A", run: time.Hour}, engine.Spec{})[0]
	for i := range 2 {
		k := w.sdkWorker(fmt.Sprint("w", i), 8)
		w.runFor(time.Second)
		k.kill()
		w.runFor(35 * time.Second)
	}
	w.sdkWorker("w", 8)
	w.runFor(time.Second)
	other := w.submitMany(1, plan{tenant: "B", run: time.Second}, engine.Spec{})[0]
	w.runFor(3 * time.Second)
	if other.started != 0 || w.state.Job(long.id).State != engine.Leased {
		t.Fatal("the suspect does not run alone")
	}
	w.runFor(4 * time.Second)
	if other.done != 1 {
		t.Error("the worker is still blocked after the trial")
	}
}
