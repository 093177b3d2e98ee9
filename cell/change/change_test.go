package change

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"
	"unsafe"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// rig feeds a table with attempts that end as soon as they arrive. Package leader tests real scenes.
type rig struct {
	Table

	now     cell.Instant
	tenants map[cell.TenantID]*Record
	random  *rand.Rand
}

func newRig() *rig {
	return &rig{
		now: cell.Instant(500_000 * time.Hour), tenants: map[cell.TenantID]*Record{},
		random: rand.New(rand.NewPCG(1, 2)),
	}
}

func (r *rig) run(tenant cell.TenantID, op cell.Operation, worker int, ran time.Duration, failed bool) {
	if r.tenants[tenant] == nil {
		r.tenants[tenant] = r.NewTenant()
	}

	name := fmt.Sprint("w", worker)
	r.Submitted(r.tenants[tenant], tenant, op, 1)
	r.Ended(r.now, r.tenants[tenant], &Attempt{
		Tenant: tenant, Operation: op, Worker: WorkerID{name, name}, Ran: ran, Failed: failed,
	})
}

// pass calls second and runs a round for each second of a time.
func (r *rig) pass(d time.Duration, second func()) {
	for range d / time.Second {
		second()
		r.now = r.now.Add(time.Second)

		r.Begin(r.now, time.Second)
		for id, record := range r.tenants { // order-free: ranked
			r.Tenant(id, record, Sample{})
		}
		for r.Workers(64, func(string) WorkerSample { return WorkerSample{} }) {
		}
		r.Finish(10)
	}
}

// varied returns a run time around a second, of which one in twenty is over five times as long.
func (r *rig) varied() time.Duration {
	return time.Duration(math.Exp(r.random.NormFloat64()) * float64(time.Second))
}

func (r *rig) faults() (all []string) {
	for _, w := range r.Report().Workers {
		all = append(all, w.Name+" "+w.Fault.String())
	}
	return all
}

// behavior is a tenant's jobs in each second.
type behavior struct {
	jobs   int
	ran    time.Duration
	failed bool
}

func (r *rig) behave(b behavior) func() {
	return func() {
		r.run("other", "other", 0, time.Second, false)
		for range b.jobs {
			r.run("acme", "op", 0, b.ran, b.failed)
		}
	}
}

func TestTheUsualFiguresDoNotLearnAnIncident(t *testing.T) {
	usual := behavior{jobs: 2, ran: time.Second}
	for name, c := range map[string]struct {
		incident behavior
		figure   Figure
	}{
		"vanished": {behavior{}, Arrivals},
		"more":     {behavior{jobs: 10, ran: time.Second}, Arrivals},
		"slower":   {behavior{jobs: 2, ran: 5 * time.Second}, Run},
		"failing":  {behavior{jobs: 2, ran: time.Second, failed: true}, Failed},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig()
			r.pass(time.Minute, r.behave(usual))
			r.pass(time.Hour, r.behave(c.incident))

			row := r.Report().Rows[0]
			if row.Name != "acme" && row.Name != "op" || !row.Changed.Has(c.figure) {
				t.Fatalf("the first row is %+v", row)
			}
			if u := row.Usual; math.Abs(float64(u[Arrivals]-2)) > 0.3 || u[Run] > 1.15 || u[Failed] > 0.05 {
				t.Errorf("the usual figures are %v", u)
			}

			r.pass(holdMax, r.behave(c.incident))
			if got := r.tenants["acme"].Compare(); got.Changed != 0 {
				t.Errorf("hours later, the change has not become usual: %+v", got)
			}
		})
	}
}

func TestANewOperationStaysListedWhileOthersSuffer(t *testing.T) {
	r := newRig()
	r.pass(time.Minute, r.behave(behavior{jobs: 5, ran: time.Second}))
	r.pass(10*time.Minute, func() {
		r.behave(behavior{jobs: 5, ran: 10 * time.Second})()
		r.run("acme", "reindex", 0, time.Second, false)
	})

	rows := r.Report().Rows
	if !slices.ContainsFunc(rows, func(row Row) bool { return row.Name == "reindex" && row.New }) {
		t.Errorf("got %+v", rows)
	}
}

func TestATestJobIsNotThePast(t *testing.T) {
	r := newRig()
	r.run("acme", "op", 0, time.Millisecond, false)
	r.pass(2*time.Minute, func() {})
	r.pass(time.Minute, r.behave(behavior{jobs: 5, ran: time.Second}))

	if got := r.tenants["acme"].Compare(); got.Changed != 0 || got.Usual[Arrivals] < 3 {
		t.Errorf("got %+v", got)
	}
}

func TestChanceIsNeitherAChangeNorAFault(t *testing.T) {
	const tenants, workers, seconds = 20, 20, 1800

	r, changed := newRig(), 0
	second := func() {
		for range 40 {
			tenant := cell.TenantID(fmt.Sprint(r.random.IntN(tenants)))
			r.run(tenant, "op", r.random.IntN(workers), r.varied(), r.random.IntN(10) == 0)
		}
	}

	r.pass(5*time.Minute, second)
	for range seconds {
		r.pass(time.Second, second)
		if got := r.faults(); got != nil {
			t.Fatalf("got the faults %q", got)
		}
		for _, record := range r.tenants { // order-free: a count
			changed += min(1, int(record.changed))
		}
	}

	if part := float64(changed) / tenants / seconds; part > 0.03 {
		t.Errorf("tenants count as changed for %.1f%% of the time", 100*part)
	}
}

// Tenants and workers have a mix of short and long operations, so their mean run times vary widely.
func TestAMixOfOperationsMakesNobodySlower(t *testing.T) {
	const tenants, workers, seconds = 60, 4, 900

	r, marked := newRig(), 0
	second := func() {
		for range 20 {
			op, ran := cell.Operation("mail"), 100*time.Millisecond
			if r.random.IntN(20) == 0 {
				op, ran = "report", 4*time.Second
			}
			tenant := cell.TenantID(fmt.Sprint(r.random.IntN(tenants)))
			r.run(tenant, op, r.random.IntN(workers), ran, false)
		}
	}

	r.pass(2*time.Minute, second)
	for range seconds {
		r.pass(time.Second, second)
		for _, row := range r.Report().Rows {
			if row.rose(Run) {
				marked++
			}
		}
	}

	if marked > seconds/20 {
		t.Errorf("%d rows were marked as slower in %d reports", marked, seconds)
	}
}

func TestAWorkerIsComparedOnlyOnTheSameJobs(t *testing.T) {
	const many = 100_000
	for name, c := range map[string]struct {
		tenants int
		special func(*rig) // is called once a second, after each worker has run a normal job
		want    []string
	}{
		"one tenant's bad jobs":   {5, func(r *rig) { r.run("bad", "op", 1, time.Second, true) }, nil},
		"one tenant's large jobs": {5, func(r *rig) { r.run("large", "op", 1, time.Minute, false) }, nil},
		"the same, among many":    {many, func(r *rig) { r.run("bad", "op", 1, time.Second, true) }, nil},
		"its own operation":       {5, func(r *rig) { r.run("0", "gpu", 1, time.Minute, true) }, nil},
		"failures for small tenants": {
			many,
			func(r *rig) { r.run(cell.TenantID(fmt.Sprint(r.random.IntN(many))), "op", 9, 0, true) },
			[]string{"w9 failing"},
		},
	} {
		r := newRig()
		r.pass(3*time.Minute, func() {
			for worker := range 4 {
				r.run(cell.TenantID(fmt.Sprint(r.random.IntN(c.tenants))), "op", worker, r.varied(), false)
				c.special(r)
			}
		})

		if got := r.faults(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestADeletedTenantLeavesNoName(t *testing.T) {
	r := newRig()
	r.pass(time.Minute, r.behave(behavior{jobs: 2, ran: time.Second}))
	r.pass(time.Minute, r.behave(behavior{jobs: 20, ran: time.Second}))

	r.Forget("acme")
	delete(r.tenants, "acme")
	for range 2 {
		for _, row := range r.Report().Rows {
			if row.Name == "acme" || row.Name == "op" {
				t.Errorf("got the row %+v", row)
			}
		}
		r.pass(time.Second, func() {})
	}
}

func TestMemoryIsBounded(t *testing.T) {
	const tenants, workers, bytesMax = 100_000, 5000, 4 << 20
	if size := unsafe.Sizeof(Record{}); size > 64 {
		t.Errorf("a tenant's record takes %d bytes", size)
	}

	r := newRig()
	r.pass(2*time.Second, func() {
		for i := range tenants {
			r.run(cell.TenantID(fmt.Sprint(i)), cell.Operation(fmt.Sprint(i)), i%workers, 0, true)
		}
	})
	if rows := len(r.Report().Rows); rows == 0 || rows > RowsMax*int(KindCount) {
		t.Errorf("the report has %d rows", rows)
	}

	with := testenv.LiveHeap()
	r.Table = Table{}
	if bytes := with - testenv.LiveHeap(); bytes > bytesMax {
		t.Errorf("the table takes %d bytes", bytes)
	} else {
		t.Logf("the table takes %d bytes", bytes)
	}
	runtime.KeepAlive(r)
}

// BenchmarkAttempt shows that the cost of a job does not grow with the number of workers.
func BenchmarkAttempt(b *testing.B) {
	for _, workers := range []int{5, 5000} {
		b.Run(fmt.Sprint(workers), func(b *testing.B) {
			var table Table
			var tenant Record
			attempts := make([]Attempt, workers)
			for i := range attempts {
				name := fmt.Sprint("worker-", i)
				attempts[i] = Attempt{Tenant: "acme", Operation: "mail.send", Worker: WorkerID{name, name}}
			}

			for i := 0; b.Loop(); i++ {
				table.Submitted(&tenant, "acme", "mail.send", 1)
				table.Ended(1, &tenant, &attempts[i%workers])
			}
		})
	}
}
