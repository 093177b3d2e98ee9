package shed

import (
	"fmt"
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

var slowLog = Sample{LogWait: time.Minute}

// testShedder is a Shedder with a clock.
type testShedder struct {
	*Shedder
	now cell.Instant
}

func newTestShedder(cfg Config) *testShedder { return &testShedder{New(cfg), 1} }

func (d *testShedder) pass(seconds int, x Sample) {
	for range seconds {
		d.now = d.now.Add(Interval)
		d.Sample(d.now, x)
	}
}

// submit returns how many of n jobs are shed.
func (d *testShedder) submit(n int, j Job) (shed int) {
	for i := range n {
		if !d.Calm(j.Full) && d.Judge(d.now, &j, float64(i)/float64(n)) != nil {
			shed++
		}
	}
	return shed
}

func job(tenant cell.TenantID, rank Rank) Job {
	return Job{
		Tenant: tenant, Weight: cell.WeightDefault, Class: cell.ClassInteractive,
		Rank: rank, Bytes: 600,
	}
}

func TestOrderOfShedding(t *testing.T) {
	d := newTestShedder(DefaultConfig())
	var got string
	seen := map[Job]bool{}
	for second := 1; second <= 120; second++ {
		d.pass(1, slowLog)
		for i, tenant := range []cell.TenantID{"flood", "busy", "quiet"} {
			for rank := Interactive; rank <= Test; rank++ {
				if j := job(tenant, rank); d.submit([]int{1000, 300, 30}[i], j) > 0 && !seen[j] {
					seen[j] = true
					got += fmt.Sprintf("%ds %s %v\n", second, tenant, rank)
				}
			}
		}
	}
	const want = `11s flood test
16s flood batch
21s flood interactive
26s busy test
26s quiet test
31s busy batch
36s busy interactive
`
	if got != want {
		t.Errorf("shedding began at\n%swant\n%s", got, want)
	}
}

// Whatever the signals do, shedding begins only after unbroken overload, changes slowly, and ends.
func TestLevel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d, unbroken := newTestShedder(DefaultConfig()), 0
		for range rapid.IntRange(1, 30).Draw(t, "phases") {
			ms := rapid.SampledFrom([]int{0, 950, 1000, 60_000}).Draw(t, "ms")
			wait := time.Duration(ms) * time.Millisecond
			for range rapid.IntRange(1, 20).Draw(t, "seconds") {
				unbroken++
				if wait < time.Second {
					unbroken = 0
				}
				was := d.Status().Level
				d.now = d.now.Add(time.Duration(rapid.IntRange(0, 1).Draw(t, "stall")) * time.Hour)
				d.pass(1, Sample{LogWait: wait})
				is, most := d.Status().Level, 0.2001
				if wait == 950*time.Millisecond {
					most /= lingering
				}
				if was == 0 && (is > 0) != (unbroken > 10) || math.Abs(is-was) > most {
					t.Fatalf("from %v to %v at %v, after %d s of overload", was, is, wait, unbroken)
				}
			}
		}
		d.pass(30, Sample{})
		if !d.Calm(0) || d.Status().Since != 0 {
			t.Errorf("30 s after the pressure: %+v", d.Status())
		}
	})
}

func TestCriticalIsAnAllowance(t *testing.T) {
	d := newTestShedder(DefaultConfig())
	d.pass(60, slowLog)
	for rate, want := range map[int64]int{0: 10 + 29, 20: 200 + 29*20} {
		j, accepted := job(cell.TenantID(fmt.Sprint(rate)), Critical), 0
		j.CriticalRate = rate
		d.submit(10_000, job(j.Tenant, Test))
		for range 30 {
			accepted += 1000 - d.submit(1000, j)
			d.pass(1, slowLog)
		}
		if accepted != want {
			t.Errorf("with a critical_rate of %d, %d are accepted, want %d", rate, accepted, want)
		}
	}
}

func TestNoRankLiftsABatchJob(t *testing.T) {
	cfg := DefaultConfig()
	cfg.CriticalRate = 0
	d := newTestShedder(cfg)
	d.pass(35, Sample{Memory: 0.95})
	for rank := range Test {
		j := job("flood", rank)
		j.Class, j.HeldJobs, j.HeldPart = cell.ClassBatch, 1000, 1
		if shed := d.submit(10, j); shed != 10 {
			t.Errorf("shedding priority %q: %d jobs were shed, want 10", rank, shed)
		}
	}
}

func TestModes(t *testing.T) {
	for mode, want := range map[Mode][2]int{Enforce: {5, 5}, Observe: {0, 5}, Off: {0, 0}} {
		cfg := DefaultConfig()
		cfg.Mode = mode
		d := newTestShedder(cfg)
		d.pass(60, slowLog)
		refused := d.submit(5, job("a", Test))
		if got := [2]int{refused, int(d.Status().Shed[Test])}; got != want {
			t.Errorf("%s: refused and counted %v, want %v", mode, got, want)
		}
	}
}
