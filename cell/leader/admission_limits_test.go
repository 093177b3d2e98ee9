package leader

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

const largeDisk = 100 << 30

func TestOneTenantCannotFillTheCell(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		explicit := rapid.SampledFrom([]int64{0, 0, 512 << 10}).Draw(t, "backlog-bytes-max")
		c := newSizedCell(t, 1<<20, largeDisk,
			func(c *Config) { c.Capacity.LiveBytesMax = explicit })
		size := rapid.SampledFrom([]int{0, 120, 1000, 8 << 10})
		for step := range testenv.Size(3, 8) {
			switch action := rapid.IntRange(0, 5).Draw(t, "action"); {
			case step == 0 || action == 5:
				c.flood(sizedJob{
					payload: size.Draw(t, "payload"), ownKey: rapid.Bool().Draw(t, "key"),
					webhook:     rapid.Bool().Draw(t, "webhook"),
					interactive: rapid.Bool().Draw(t, "class"),
				})
			case action == 4:
				c.work(smallResult)
			case action == 3:
				c.work(distinctErrors(engine.OutcomeFatal, size.Draw(t, "error")))
			default:
				c.work(distinctErrors(engine.OutcomeFailure, size.Draw(t, "error")))
				c.failWebhooks()
			}
			c.wait(2 * time.Minute)
			c.mustSubmit(1, sizedJob{tenant: 1 + step, payload: 200, ownKey: true})
			used, most := c.state.Footprint().Resident(), c.state.Limits().MemoryBytesMax
			if used > most {
				t.Fatalf("the state takes %d bytes of %d", used, most)
			}
		}
		c.must(c.state.Check())
	})
}

func TestFootprintMatchesHeap(t *testing.T) {
	testenv.NeedFull(t, "it measures the heap of 12,000 jobs")
	for _, job := range []sizedJob{{payload: 200}, {payload: 2 << 10, ownKey: true}, {webhook: true}} {
		t.Run(fmt.Sprintf("%+v", job), func(t *testing.T) {
			const jobs = 4000
			c := newSizedCell(t, 64<<20, largeDisk)
			c.mustSubmit(500, job) // the leader allocates its buffers
			c.work(smallResult)
			base := testenv.LiveHeap() - c.state.Footprint().Resident()
			compare := func(stage string) {
				c.wait(2 * time.Minute)
				heap, counted := testenv.LiveHeap()-base, c.state.Footprint().Resident()
				t.Logf("%s: %d bytes per job are counted, and %d used",
					stage, counted/jobs, heap/jobs)
				if counted < heap*3/4 || counted > heap*5/4 {
					t.Errorf("%s: the count is off by more than 25%%", stage)
				}
			}
			for range jobs / 100 {
				c.mustSubmit(100, job)
			}
			compare("waiting")
			c.work(distinctErrors(engine.OutcomeFailure, 60))
			compare("short errors")
			c.work(distinctErrors(engine.OutcomeFailure, 8<<10))
			compare("long errors")
			c.work(smallResult)
			compare("finished")
		})
	}
}

// fillWithKeys runs jobs with lasting keys until one is rejected. It returns the number of keys at
// that point, and when the warning began.
func fillWithKeys(c *sizedCell) (keys, warned int64) {
	for {
		_, err := c.submit(100, sizedJob{ownKey: true})
		c.work(smallResult)
		if warned == 0 && c.lead.Query().KeysNearLimit(c.lane(0)) {
			warned = c.state.Keys()
		}
		if err != nil {
			return c.state.Keys(), warned
		}
	}
}

func TestLastingKeysLeaveCapacityForJobs(t *testing.T) {
	const scale = 256
	c := newSizedCell(t, 1<<30/scale, largeDisk)
	keys, warned := fillWithKeys(c)
	if keys < 2_500_000/scale || warned < keys/2 || warned > keys*3/4 {
		t.Errorf("%d keys fit, with a warning at %d", keys, warned)
	}
	c.flood(sizedJob{tenant: 1})
	c.mustSubmit(50, sizedJob{})
}

func TestBriefKeysPassAtAnExplicitKeyLimit(t *testing.T) {
	for name, most := range map[string]struct{ cell, tenant int64 }{
		"key-records-max": {cell: 2000}, "keys_max": {tenant: 200},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSizedCell(t, 64<<20, largeDisk,
				func(c *Config) { c.Capacity.KeyRecordsMax = most.cell })
			p := c.lane(0).Tenant.Policy
			p.Epoch++
			p.Terms.Set(tenancy.TermKeysMax, most.tenant)
			c.call(&Call{Policy: &Policy{Policies: []tenancy.TenantPolicy{p}}})
			fillWithKeys(c)
			if n := int64(c.flood(sizedJob{})); n < 200 || n > most.cell+most.tenant {
				t.Errorf("%d brief keys fit", n)
			}
			c.mustSubmit(1, sizedJob{tenant: 1, ownKey: true})
		})
	}
}

func TestFailedJobsUseTheDisk(t *testing.T) {
	c := newSizedCell(t, 8<<20, 0) // the disk allowance equals that of memory
	fail := func() int64 {
		for range 10 {
			c.mustSubmit(30, sizedJob{payload: 32 << 10})
			c.work(distinctErrors(engine.OutcomeFatal, 100))
		}
		var lost int64
		for j := range c.state.Jobs {
			if j.Dropped {
				lost++
			}
		}
		return lost
	}
	lost := fail()
	if counted := c.lane(0).Evictions().Failed.Jobs; lost == 0 || counted != lost {
		t.Errorf("a small disk lost %d payloads, and counted %d", lost, counted)
	}
	c.lead.SetDiskSize(largeDisk)
	if more := fail() - lost; more != 0 || c.state.Count(engine.Failed) != 600 {
		t.Errorf("a large disk lost %d payloads, and has %d jobs",
			more, c.state.Count(engine.Failed))
	}
	c.must(c.state.Check())
}

func TestFailuresOutlastOtherTenantsResults(t *testing.T) {
	c := newSizedCell(t, 4<<20, largeDisk)
	c.mustSubmit(500, sizedJob{payload: 4 << 10})
	c.work(distinctErrors(engine.OutcomeFatal, 100))
	for tenant := 1; tenant <= 20; tenant++ {
		c.mustSubmit(300, sizedJob{tenant: tenant})
		c.work(smallResult)
	}
	if e := c.state.Evictions(); e.Failed.Jobs != 0 || e.Other.Jobs == 0 {
		t.Errorf("evicted %+v, want only results", e)
	}
}

// The errors alone exceed the memory allowance. The results are below half of an equal share, and
// only the part above that would give way to failed jobs.
func TestLongErrorsDoNotDisplaceSmallerTenantsResults(t *testing.T) {
	c := newSizedCell(t, 8<<20, largeDisk)
	c.mustSubmit(18, sizedJob{tenant: 1})
	result := engine.Payload{Kind: engine.PayloadData, Data: make([]byte, 32<<10)}
	c.work(func(Leased) Outcome { return Outcome{Kind: engine.OutcomeSuccess, Result: result} })
	for range 6 {
		c.mustSubmit(100, sizedJob{payload: 4 << 10})
		c.work(distinctErrors(engine.OutcomeFatal, 8000))
	}
	if e := c.state.Evictions(); e != (engine.Evictions{}) {
		t.Errorf("evicted %+v, want only shorter errors", e)
	}
	c.must(c.state.Check())
}

func TestTenantsShareTheDisk(t *testing.T) {
	c := newSizedCell(t, 8<<20, 0) // the disk allowance equals that of memory
	c.flood(sizedJob{payload: 32 << 10})
	_, err := c.submit(1, sizedJob{payload: 32 << 10})
	limit := TemporaryLimit(err)
	if limit == nil || limit.Scope != cell.ScopeLane || !strings.Contains(limit.Remedy, "disk") {
		t.Errorf("got %v, want the lane's share of the disk", err)
	}
	c.mustSubmit(10, sizedJob{tenant: 1, payload: 32 << 10})
}

// resultRetention runs 100 jobs a second until one is evicted, and returns how long it was kept.
func resultRetention(c *sizedCell) time.Duration {
	for c.lane(0).Evictions().Other.Jobs == 0 {
		c.mustSubmit(100, sizedJob{payload: 4 << 10})
		c.work(smallResult)
		c.wait(time.Second)
	}
	return c.lane(0).Evictions().Other.Kept
}

func TestResultsOutlastPayloads(t *testing.T) {
	c := newSizedCell(t, 8<<20, largeDisk)
	short, long := resultRetention(newSizedCell(t, 2<<20, largeDisk)), resultRetention(c)
	if long < 3*short {
		t.Errorf("results last %v, and %v with four times the memory", short, long)
	}
	dropped := 0
	for j := range c.state.Jobs {
		if len(j.Output().Data) != 8 {
			t.Fatalf("job %v has no result", j.ID)
		}
		if j.PayloadDropped {
			dropped++
		}
	}
	if dropped == 0 || dropped == c.state.JobCount() {
		t.Errorf("%d of %d payloads were dropped", dropped, c.state.JobCount())
	}
	c.must(c.state.Check())
}

// An operator's own limits hold as much as they would in a cell without allowances.
func TestExplicitLimitsExceedTheMemoryAllowance(t *testing.T) {
	const memory, bytesMax, keysMax, fewerKeysMax = 1 << 20, 2 << 20, 8000, 6000
	job := sizedJob{payload: 200}

	fixed := newSizedCell(t, memory, largeDisk, withFixedLimits, func(c *Config) {
		c.Limits.LiveBytesMax, c.Limits.KeyRecordsMax = bytesMax, keysMax
	})
	explicit := func(c *Config) {
		c.Capacity.LiveBytesMax, c.Capacity.KeyRecordsMax = bytesMax, keysMax
	}
	c := newSizedCell(t, memory, largeDisk, explicit)
	if got, want := c.flood(job), fixed.flood(job); got != want {
		t.Errorf("%d jobs fit, want %d", got, want)
	}
	c.mustSubmit(1, sizedJob{tenant: 1})

	fixed.reopen(memory, largeDisk, explicit)
	fixed.mustSubmit(1, sizedJob{tenant: 1})

	want, _ := fillWithKeys(newSizedCell(t, memory, largeDisk, withFixedLimits, func(c *Config) {
		c.Limits.KeyRecordsMax = fewerKeysMax
	}))
	got, _ := fillWithKeys(newSizedCell(t, memory, largeDisk, func(c *Config) {
		c.Capacity.KeyRecordsMax = fewerKeysMax
	}))
	if got != want {
		t.Errorf("%d keys fit, want %d", got, want)
	}
}

// simulateDay runs 20 keyed jobs a second, unevenly spread over 200 tenants, with 2% failures and a
// two-hour outage of the workers. scale divides both the rate and the memory of 2 GiB.
func simulateDay(tb testing.TB, scale int) *sizedCell {
	tb.Helper()
	c := newSizedCell(tb, 2<<30/int64(scale), 20<<30)
	tenants := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.1, 1, 199)
	fail := distinctErrors(engine.OutcomeFatal, 2<<10)
	for minute := range 24 * 60 {
		for range 20 * 60 / scale / 6 {
			c.mustSubmit(6, sizedJob{tenant: int(tenants.Uint64()), payload: 4 << 10, ownKey: true})
		}
		if hour := minute / 60; hour < 21 || hour >= 23 {
			c.work(func(le Leased) Outcome {
				if binary.BigEndian.Uint64(le.JobID[8:])%50 == 0 {
					return fail(le)
				}
				return smallResult(le)
			})
		}
		c.wait(time.Minute)
	}
	if lost := c.state.Evictions().Failed.Jobs; lost != 0 {
		tb.Errorf("%d failed jobs were evicted", lost)
	}
	return c
}

func TestSimulatedDay(t *testing.T) {
	c := simulateDay(t, 200)
	c.must(c.state.Check())
}

// BenchmarkCapacity measures how much a cell holds. Run it with -benchtime 1x.
func BenchmarkCapacity(b *testing.B) {
	run := func(name string, fill func(*testing.B) *sizedCell) {
		b.Run(name, func(b *testing.B) {
			base := testenv.LiveHeap()
			c := fill(b)
			b.ReportMetric(float64(testenv.LiveHeap()-base)/(1<<20), "heap-MiB")
			b.ReportMetric(float64(c.state.Footprint().Resident())/(1<<20), "counted-MiB")
			b.ReportMetric(float64(c.state.JobCount()), "jobs")
			c.mustSubmit(1, sizedJob{tenant: 1})
		})
	}
	run("day", func(b *testing.B) *sizedCell { return simulateDay(b, 1) })
	run("keys", func(b *testing.B) *sizedCell {
		c := newSizedCell(b, 1<<30, largeDisk)
		keys, _ := fillWithKeys(c)
		b.ReportMetric(float64(keys), "keys")
		return c
	})
	run("failed", func(b *testing.B) *sizedCell {
		c := newSizedCell(b, 512<<20, 20<<30)
		c.mustSubmit(5000, sizedJob{payload: 32 << 10})
		c.work(distinctErrors(engine.OutcomeFatal, 2<<10))
		b.ReportMetric(float64(c.state.Evictions().Failed.Jobs), "lost")
		return c
	})
	run("results", func(b *testing.B) *sizedCell {
		c := newSizedCell(b, 1<<30, largeDisk)
		b.ReportMetric(resultRetention(c).Minutes(), "minutes")
		return c
	})
	run("errors", func(b *testing.B) *sizedCell {
		c := newSizedCell(b, 256<<20, largeDisk)
		c.flood(sizedJob{payload: 200})
		for range 6 {
			c.work(distinctErrors(engine.OutcomeFailure, 8<<10))
			c.wait(2 * time.Minute)
		}
		return c
	})
	for _, m := range []struct{ memoryMiB, diskGiB, payload int64 }{
		{512, 32, 16 << 10}, {2048, 20, 200}, {2048, 20, 4 << 10}, {2048, 20, 32 << 10},
	} {
		run(fmt.Sprintf("outage/%+v", m), func(b *testing.B) *sizedCell {
			c := newSizedCell(b, m.memoryMiB<<20, m.diskGiB<<30)
			c.flood(sizedJob{payload: int(m.payload)})
			return c
		})
	}
}
