package measure

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// fakeLeader has the lanes that a test gives it, all of the class batch.
type fakeLeader struct {
	c     *Cell
	lanes map[cell.TenantID]LaneSample
	slots int64
	usual tenancy.TenantPolicy
	plans map[cell.TenantID]tenancy.PlanID
	moved map[cell.Lane]bool // the lanes that another cell serves
}

const start = cell.Instant(500_000 * time.Hour)

func newLeader(change func(*Config)) *fakeLeader {
	cfg := DefaultConfig()
	if change != nil {
		change(&cfg)
	}
	f := &fakeLeader{lanes: map[cell.TenantID]LaneSample{}, slots: 10}
	f.usual.Weight = cell.WeightDefault
	f.c = New(cfg, f, start, 0)
	return f
}

func (f *fakeLeader) Objective(cell.Lane) tenancy.Objective { return f.c.cfg.Objectives[1] }
func (f *fakeLeader) Plan(id cell.TenantID) tenancy.PlanID  { return f.plans[id] }
func (f *fakeLeader) Serves(id cell.Lane) bool              { return !f.moved[id] }
func (f *fakeLeader) Cell(cell.Instant) CellSample          { return CellSample{Slots: f.slots} }

func (f *fakeLeader) Lane(now cell.Instant, id cell.Lane) LaneSample {
	s := f.lanes[id.Tenant]
	if s.Policy == nil {
		s.Policy = &f.usual
	}
	s.SlotTime = time.Duration(s.Running) * now.Sub(f.c.summary.Sampled)
	return s
}

func batch(id cell.TenantID) cell.Lane { return cell.Lane{Tenant: id, Class: cell.ClassBatch} }

func waitFor(p cell.WaitPart, d time.Duration) (w cell.Wait) {
	w.Parts[p] = d
	return w
}

// run counts the whole life of a job.
func (f *fakeLeader) run(id cell.TenantID, op cell.Operation, waited, ran time.Duration) {
	j := Job{Lane: batch(id), Operation: op}
	f.c.Submitted(j)
	f.c.Ready(j.Lane, f.c.now.Add(-waited))
	f.c.Started(j, new(waitFor(cell.WaitNeighbours, waited)))
	f.c.Ended(j, Attempt{Ran: ran, Cost: cell.Cost(ran.Microseconds()), Estimate: 10_000})
}

func (f *fakeLeader) pass(d time.Duration)               { f.c.Sample(f.c.now.Add(d)) }
func (f *fakeLeader) standing(id cell.TenantID) Standing { return f.c.OfTenant(id).Standings[1] }
func (f *fakeLeader) class() ClassSummary                { return f.c.Summary().Classes[1] }

func near(got, want time.Duration, relative float64) bool {
	return math.Abs(float64(got-want)) <= relative*float64(want)+float64(resolution)
}

// The overview adds up the cells' tenants, so only one cell may count a split tenant.
func TestSplitTenantCountsOnce(t *testing.T) {
	var tenants int64
	for _, class := range cell.Classes() {
		f := newLeader(nil)
		f.moved = map[cell.Lane]bool{{Tenant: "acme", Class: class}: true}
		f.run("acme", "mail", 0, time.Second)
		f.pass(time.Second)
		tenants += f.c.Summary().Tenants
	}

	if tenants != 1 {
		t.Errorf("the two cells count %d tenants, want 1", tenants)
	}
}

// At any memory limit, a window matches a full log of its period, within its stated error.
func TestWindowsEqualALog(t *testing.T) {
	type event struct {
		at   cell.Instant
		wait time.Duration
	}
	pauses := []time.Duration{0, 7 * time.Second, 50 * time.Second, 9 * time.Minute, 3 * time.Hour}
	rapid.Check(t, func(t *rapid.T) {
		f := newLeader(nil)
		f.c.historyBytesMax = rapid.SampledFrom([]int{256, 700, historyBytesMost}).Draw(t, "bytes")
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		var log []event
		for _, pause := range rapid.SliceOfN(rapid.SampledFrom(pauses), 20, 60).Draw(t, "pauses") {
			for range random.IntN(8) {
				wait := time.Duration(math.Exp(10 + 20*random.Float64()))
				f.run("acme", cell.Operation(fmt.Sprint("op", random.IntN(20))), wait, time.Second)
				log = append(log, event{f.c.now, wait})
			}
			f.c.Advance(f.c.now.Add(pause))
			if random.IntN(3) == 0 {
				f.c.pack(f.c.tenant("acme"))
			}
		}
		for _, length := range Windows() {
			for _, s := range []*Snapshot{f.c.OfTenant("acme"), f.c.OfCell()} {
				w := s.Window(length)
				covered := w.To.Sub(w.From) + w.Unknown
				if covered < length || covered > length*5/4 {
					t.Fatalf("the window of %v accounts for %v", length, covered)
				}
				var waits []time.Duration
				for _, e := range log {
					if e.at >= w.From {
						waits = append(waits, e.wait)
					}
				}
				checkWindow(t, w, waits)
			}
		}
	})
}

func checkWindow(t *rapid.T, w *Window, waits []time.Duration) {
	slices.Sort(waits)
	total, n := &w.Classes[1].Total, int64(len(waits))
	onTime, _ := slices.BinarySearch(waits, time.Minute+1)
	if total.Wait.Count() != n || total.Submitted != n || total.Cost != n*1e6 ||
		total.EstimateError != n*990_000 || total.Late[Normal] != n-int64(onTime) {
		t.Fatalf("%d jobs, %d on time, are counted as %+v", n, onTime, total)
	}
	for _, p := range []int64{1, 50, 99, 100} {
		got := total.Wait.Percentile(p)
		if n > 0 && !near(got, waits[(p*n-1)/100], w.RelativeError) {
			t.Fatalf("p%d is %v, want %v within %v", p, got, waits[(p*n-1)/100], w.RelativeError)
		}
	}
}

// The cell's p99 is 196 ms and Cedar's 1,840 ms: the view by jobs is fine, that by tenants is not.
func TestMaskedTenant(t *testing.T) {
	const ms = time.Millisecond
	f := newLeader(func(c *Config) {
		c.Objectives[1] = tenancy.Objective{PPM: 990_000, Within: 250 * ms}
	})
	for _, x := range []struct {
		tenant cell.TenantID
		jobs   int
		wait   time.Duration
	}{
		{"cedar", 5000, 41 * ms},
		{"cedar", 4500, 128 * ms},
		{"cedar", 399, 196 * ms},
		{"cedar", 101, 1840 * ms},
		{"rest", 985_000 - 9500, 180 * ms},
		{"rest", 9000 - 399, 196 * ms},
		{"rest", 6000 - 101, 1840 * ms},
	} {
		w := waitFor(cell.WaitNeighbours, x.wait)
		for range x.jobs {
			f.c.Started(Job{Lane: batch(x.tenant)}, &w)
		}
	}
	f.pass(time.Second)
	p99 := func(s *Snapshot) time.Duration {
		return s.Window(time.Minute).Classes[1].Total.Wait.Percentile(99)
	}
	all, cedar := p99(f.c.OfCell()), p99(f.c.OfTenant("cedar"))
	if !near(all, 196*ms, 0.01) || !near(cedar, 1840*ms, 0.01) {
		t.Errorf("p99 of the cell is %v, of cedar %v", all, cedar)
	}
	got := f.class().Now
	if got != (Views{994_000, 6000, 1, 1}) || !f.standing("cedar").Now.Broken {
		t.Errorf("the views are %+v", got)
	}
}

// No job is overdue before its objective has passed, and each is an eighth of it later.
func TestOverdueEqualsAQueue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := newLeader(nil)
		var queue []cell.Instant
		olderThan := func(d time.Duration) int64 {
			n, _ := slices.BinarySearch(queue, f.c.now.Add(-d))
			return int64(n)
		}
		for range 40 {
			if len(queue) == 0 || rapid.Bool().Draw(t, "arrives") {
				queue = append(queue, f.c.now)
				f.c.Ready(batch("acme"), f.c.now)
			} else {
				i := rapid.IntRange(0, len(queue)-1).Draw(t, "starts")
				f.c.Started(Job{Lane: batch("acme")}, new(waitFor(0, f.c.now.Sub(queue[i]))))
				queue = slices.Delete(queue, i, i+1)
			}
			f.lanes["acme"] = LaneSample{Ready: int64(len(queue))}
			f.pass(time.Duration(rapid.IntRange(0, 40).Draw(t, "seconds")) * time.Second)
			least, most := olderThan(time.Minute*9/8), olderThan(time.Minute)
			if got := f.standing("acme").Overdue; got < least || got > most {
				t.Fatalf("%d are overdue, want %d to %d", got, least, most)
			}
		}
	})
}

func TestEachMissedHourHasItsCause(t *testing.T) {
	f := newLeader(nil)
	hours := []struct {
		part      cell.WaitPart
		cause     cause.Reason
		condition Condition
	}{
		{cell.WaitUnasked, cause.Fault, Failure},
		{cell.WaitRunningCap, cause.RunningCap, Normal},
		{cell.WaitNeighbours, cause.TooFewWorkers, Overload},
		{cell.WaitSuspended, cause.Move, Migration},
	}
	for i, h := range hours {
		f.c.Started(Job{Lane: batch("acme")}, new(waitFor(h.part, 2*time.Minute)))
		f.pass(time.Second)
		f.pass(time.Second)
		if got := f.c.Summary().Condition; (got == Recovery) != (h.condition == Failure) {
			t.Errorf("%v follows %v", got, h.condition)
		}
		f.pass(10 * time.Minute)
		if s := f.standing("acme"); s.Now.Broken || !s.Period.Broken {
			t.Errorf("ten minutes after %v: %+v", h.cause, s)
		}
		f.pass(50 * time.Minute)
		if got := f.c.OfTenant("acme").Missed[1][i]; got.Cause != h.cause || got.Late != 1 ||
			got.Condition != h.condition || got.From != start.Add(time.Duration(i)*time.Hour) {
			t.Errorf("hour %d is %+v, want %+v", i, got, h)
		}
	}
	f.run("acme", "op", 0, 0)
	f.pass(time.Hour)
	f.pass(time.Hour) // an hour without jobs is neither kept nor missed
	if s := f.standing("acme"); s.PeriodsKept != 1 || s.PeriodsMissed != 4 {
		t.Errorf("%d hours kept, %d missed", s.PeriodsKept, s.PeriodsMissed)
	}
	f.pass(24 * time.Hour)
	if len(f.c.byID) != 0 {
		t.Error("a tenant without jobs for a day is still kept")
	}
}

func TestSlotsWanted(t *testing.T) {
	queue := func(running, ready int64, p cell.WaitPart) LaneSample {
		return LaneSample{Running: running, Ready: ready, Oldest: waitFor(p, 30*time.Second)}
	}
	steady, short := LaneSample{Running: 1}, queue(5, 600, cell.WaitOwnJobs)
	flood := queue(8, 1e6, cell.WaitOwnJobs)
	reserved := flood
	reserved.Policy = &tenancy.TenantPolicy{
		Weight: cell.WeightDefault, Reservation: [2]cell.Rate{0, 20e6},
	}
	// Every job takes a second, and the objective is a minute.
	for name, c := range map[string]struct {
		lanes              []LaneSample
		slots, want, noisy int64
		quietWait          time.Duration
	}{
		"idle":           {[]LaneSample{{}}, 10, 0, 0, 0},
		"light":          {[]LaneSample{steady, steady}, 10, 2, 0, 0},
		"all short":      {[]LaneSample{short, short}, 10, 30, 0, time.Minute},
		"flood":          {[]LaneSample{steady, steady, flood}, 10, 10, 1, 0},
		"reserved flood": {[]LaneSample{steady, steady, reserved}, 10, 23, 1, 0},
		"own limit":      {[]LaneSample{queue(2, 1e6, cell.WaitKey)}, 10, 2, 0, 0},
		"no worker offers the operation": {
			[]LaneSample{steady, queue(0, 1e6, cell.WaitNoWorker)}, 10, 2, 0, time.Minute,
		},
		"from zero": {[]LaneSample{queue(0, 1, cell.WaitNoWorker)}, 0, 1, 0, time.Minute},
	} {
		f := newLeader(nil)
		f.slots = c.slots
		for i, l := range c.lanes {
			id := cell.TenantID(fmt.Sprint(i))
			f.lanes[id] = l
			f.run(id, "op", 0, time.Second)
		}
		f.pass(4 * time.Minute)
		g := f.class()
		if g.SlotsWanted != c.want || g.TenantsNoisy != c.noisy ||
			g.OldestQuietWait != c.quietWait {
			t.Errorf("%s: %d wanted, %d noisy, quiet wait %v; want %d, %d, %v", name,
				g.SlotsWanted, g.TenantsNoisy, g.OldestQuietWait, c.want, c.noisy, c.quietWait)
		}
	}
}

func TestShareAgainstEntitlement(t *testing.T) {
	f := newLeader(nil)
	policy := &tenancy.TenantPolicy{Weight: cell.WeightDefault, Reservation: [2]cell.Rate{0, 4e6}}
	f.lanes["acme"] = LaneSample{Running: 1, Ready: 1e5, Policy: policy}
	f.lanes["hog"] = LaneSample{Running: 9, Ready: 1e5}
	f.c.Watch(batch("acme"))
	f.c.Watch(batch("hog"))
	f.pass(200 * time.Second)
	// acme is entitled to its 4 of the 10 slots, and to half of the rest.
	for id, want := range map[cell.TenantID]string{
		"acme": "200 1400 200 800", "hog": "1800 600 0 0",
	} {
		w := f.c.OfTenant(id).Window(time.Hour).Classes[1].Total
		if got := fmt.Sprintf("%.0f %.0f %.0f %.0f",
			w.Delivered, w.Entitled, w.ReservationDelivered, w.ReservationDue); got != want {
			t.Errorf("%s has %s slot-seconds, want %s", id, got, want)
		}
	}
}

func TestPagesListTheWorstFirst(t *testing.T) {
	f := newLeader(nil)
	var want, got []cell.TenantID
	for i := range 150 {
		want = append(want, cell.TenantID(fmt.Sprint("t", i)))
	}
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(want)) {
		f.run(want[i], "op", time.Duration(150-i)*time.Second, 0)
	}
	for x := (&Search{Size: 40}); ; x = (&Search{Size: 40, After: new(x.Found[39].Rank())}) {
		for x.Step(f.c) {
		}
		for _, s := range x.Found {
			got = append(got, s.Lane.Tenant)
		}
		if !x.More {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("listed %v", got)
	}
}

// Both are measured on the heap. The busy tenants have none of the shared memory for detail.
func TestATenantTakesLessThan1KiB(t *testing.T) {
	for name, c := range map[string]struct {
		jobs   int
		every  time.Duration
		detail int64
	}{
		"a job every 5 minutes": {1, 5 * time.Minute, 1 << 30},
		"10 jobs a minute":      {10, time.Minute, 0},
	} {
		const tenants = 200
		f := newLeader(func(cfg *Config) { cfg.DetailBytes = c.detail })
		random := rand.New(rand.NewPCG(1, 2))
		spread := func() time.Duration {
			return time.Duration(1e8 * math.Exp(random.NormFloat64()))
		}
		for range time.Hour / c.every {
			for i := range tenants * c.jobs {
				f.run(cell.TenantID(fmt.Sprint("tenant-", i%tenants)), "invoice.export",
					spread(), spread())
			}
			f.pass(c.every)
		}
		w := f.c.OfTenant("tenant-0").Window(time.Hour).Coverage
		with := testenv.LiveHeap()
		f.c.byID, f.c.tenants = nil, nil
		each := (with - testenv.LiveHeap()) / tenants
		t.Logf("%s: %d bytes a tenant, quantiles within %.2f, %v of the hour unknown",
			name, each, w.RelativeError, w.Unknown)
		if each >= 1024 || each < tenantBytes || c.detail > 0 && w.RelativeError > relativeError {
			t.Errorf("%s: %d bytes a tenant, error %v", name, each, w.RelativeError)
		}
		runtime.KeepAlive(f)
	}
}

func TestInventedNamesEvictNoOthers(t *testing.T) {
	f := newLeader(nil)
	const names = 1_000_000
	for i := range names {
		j := Job{Lane: batch("hog"), Operation: cell.Operation(fmt.Sprint(i)), Private: true}
		f.c.Submitted(j)
		if i%1000 == 0 {
			f.c.Started(j, &cell.Wait{})
			f.c.Refused(j, string(j.Operation), 1)
			f.pass(time.Second)
		}
	}
	f.run("acme", "invoice.export", time.Second, time.Second)
	hog := f.c.OfTenant("hog").Window(time.Hour).Classes[1]
	if bytes := f.c.byID["hog"].bytes(); hog.Total.Submitted != names || bytes > 4096 ||
		len(hog.Operations) != TenantOperationsMax+1 || len(hog.Total.Refused) != ReasonsMax+1 {
		t.Errorf("%d jobs of %d operations in %d bytes",
			hog.Total.Submitted, len(hog.Operations), bytes)
	}
	if ops := f.class().Operations; len(ops) != 2 || ops[1].Name != "invoice.export" {
		t.Errorf("the summary has %d operations", len(ops))
	}
	for range 30 { // names older than a day are evicted
		f.run("hog", "new", 0, 0)
		f.pass(time.Hour)
	}
	ops := f.c.OfTenant("hog").Window(time.Hour).Classes[1].Operations
	if ops[0].Operation != "new" {
		t.Errorf("a day later the operation is %s", ops[0].Operation)
	}
}

func crowded(tenants int) (*fakeLeader, []cell.TenantID) {
	f, ids := newLeader(nil), make([]cell.TenantID, tenants)
	for i := range ids {
		ids[i] = cell.TenantID(fmt.Sprint("tenant-", i))
		f.run(ids[i], "op", time.Millisecond, time.Second)
	}
	return f, ids
}

// BenchmarkJob records all events of a job, at 20,000 jobs a second.
func BenchmarkJob(b *testing.B) {
	for _, tenants := range []int{10, 100_000} {
		b.Run(fmt.Sprint(tenants, "-tenants"), func(b *testing.B) {
			f, ids := crowded(tenants)
			for i := 0; b.Loop(); i++ {
				f.c.Advance(f.c.now.Add(50 * time.Microsecond))
				f.run(ids[i%tenants], "op", time.Duration(i%997)*time.Millisecond, time.Second)
			}
		})
	}
}

// BenchmarkCrowd reads the measures of 100,000 active tenants.
func BenchmarkCrowd(b *testing.B) {
	f, ids := crowded(100_000)
	f.lanes[ids[0]] = LaneSample{Ready: 1000, Running: 10}
	for name, do := range map[string]func(){
		"round":   func() { f.pass(time.Millisecond) },
		"summary": func() { f.c.Summary() },
		"page": func() {
			for x := (Search{Size: 500}); x.Step(f.c); {
			}
		},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				do()
			}
		})
	}
}
