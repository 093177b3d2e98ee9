package admit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

var newYear = cell.InstantOf(time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC))

var oneJob = admit.Demand{Class: cell.ClassBatch, Operation: "op"}

// offer checks and charges a job as a cell does.
func offer(a *admit.Allowance, d admit.Demand) admit.Hit {
	worst := admit.Worst(a.Check(nil, d))
	if worst.Action != admit.Refused {
		a.Spend(d, worst.Action == admit.Sidelined)
	}
	return worst
}

// No interval admits more than the burst and rate allow. A caller is admitted at its retry time,
// and not earlier. An observed rate limit flags the same jobs.
func TestRateIsExact(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.Int64Range(1, 1000).Draw(t, "rate")
		burst := rapid.Int64Range(1, 9).Draw(t, "burst")
		var p tenancy.TenantPolicy
		p.Terms.Set(tenancy.TermSubmitRate, rate)
		p.Terms.Set(tenancy.TermSubmitBurst, burst)
		a, probe := admit.NewAllowance(&p, nil), admit.NewAllowance(&p, nil)
		p.Terms.Set(tenancy.TermObserve, 1<<tenancy.LimitSubmitRate)
		observer := admit.NewAllowance(&p, nil)
		var accepted []cell.Instant
		now := newYear
		for n := range int64(60) {
			now += cell.Instant(rapid.Int64Range(0, 2e9/rate).Draw(t, "pause"))
			a.Advance(now)
			observer.Advance(now)
			hit := offer(a, oneJob)
			seen := offer(observer, oneJob)
			if (seen.Action == admit.Observed) != (hit.Err != nil) {
				t.Fatalf("enforced: %v, observed: %v", hit, seen)
			}
			if hit.Err == nil {
				accepted = append(accepted, now)
				for i, at := range accepted {
					if int64(len(accepted)-i) > burst+rate*int64(now-at+1000)/1e9 {
						t.Fatalf("%d jobs in %v", len(accepted)-i, now.Sub(at))
					}
				}
				continue
			}
			for early, want := range map[time.Duration]bool{0: true, 2 * time.Microsecond: false} {
				probe.Resume(now.Add(hit.Err.RetryAfter-early), new(a.Usage()), false)
				if got := offer(probe, oneJob).Err == nil; got != want || n < burst {
					t.Fatalf("job %d, %v before %v: accepted is %v",
						n, early, hit.Err.RetryAfter, got)
				}
			}
		}
	})
}

func TestRatePerMinuteIsNotRounded(t *testing.T) {
	var p tenancy.TenantPolicy
	p.Terms.SetSubmitRate(tenancy.SubmitRate{Jobs: 100, Seconds: 60})
	a, accepted := admit.NewAllowance(&p, nil), 0
	for d := time.Duration(0); d <= time.Hour+100*time.Millisecond; d += 70 * time.Millisecond {
		a.Advance(newYear.Add(d))
		if offer(a, oneJob).Err == nil {
			accepted++
		}
	}
	const burst = 4
	if accepted != 6000+burst {
		t.Errorf("100/m admitted %d jobs in an hour, want %d", accepted, 6000+burst)
	}
}

func TestOnlyAHalvedRateNamesTheMigration(t *testing.T) {
	var p tenancy.TenantPolicy
	p.Terms.Set(tenancy.TermSubmitRate, 1)
	for _, apart := range []bool{false, true} {
		a := admit.NewAllowance(&p, nil)
		a.Resume(newYear, nil, apart)
		offer(a, oneJob)
		offer(a, oneJob)
		if err := offer(a, oneJob).Err; strings.Contains(err.Remedy, "migration") != apart {
			t.Errorf("apart is %v, and the rejection says %q", apart, err.Remedy)
		}
	}
}

func TestJobAboveTheBurstIsPaidOff(t *testing.T) {
	var p tenancy.TenantPolicy
	p.Terms.Set(tenancy.TermSubmitCostRate, cell.Unit)
	a := admit.NewAllowance(&p, nil)
	large := admit.Demand{Class: cell.ClassBatch, Cost: 60 * cell.Unit}
	a.Advance(newYear)
	first := offer(a, large)
	a.Advance(newYear.Add(time.Second))
	if second := offer(a, large); first.Err != nil || second.Err.RetryAfter != 59*time.Second {
		t.Errorf("first %v, second %+v", first, second.Err)
	}
}

func TestQuotasOfOneMeterEscalate(t *testing.T) {
	a := admit.NewAllowance(&tenancy.TenantPolicy{
		Quotas: "jobs=1,per=day,mode=observe jobs=3,per=day " +
			"jobs=2,per=day,overflow=sideline jobs=0,per=hour,operation=other",
	}, nil)
	for day := range 2 {
		a.Advance(newYear.Add(time.Duration(day) * 24 * time.Hour))
		for want := range admit.Refused + 1 {
			if got := offer(a, oneJob).Action; got != want {
				t.Errorf("day %d: %v, want %v", day, got, want)
			}
		}
	}
}

// Classes migrate back and forth between two cells. Together the cells never admit more than the
// quota, and no quota is lost.
func TestQuotaIsExactAcrossMoves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		bound, accepted := rapid.IntRange(0, 30).Draw(t, "bound"), 0
		p := tenancy.TenantPolicy{Quotas: tenancy.Quotas(fmt.Sprintf("jobs=%d,per=day", bound))}
		var cells [2]*engine.Usage
		var home [2]int
		submit := func(class, jobs int) {
			a := admit.NewAllowance(&p, nil)
			a.Resume(newYear, cells[home[class]], home[0] != home[1])
			for ; jobs > 0 && offer(a, admit.Demand{
				Class: cell.Classes()[class],
			}).Err == nil; jobs-- {
				accepted++
			}
			cells[home[class]] = new(a.Usage())
		}
		move := func(class, to int) {
			cells[to], home[class] = cells[to].Merged(cells[home[class]]), to
		}
		for range 12 {
			either := rapid.IntRange(0, 1)
			submit(either.Draw(t, "class"), rapid.IntRange(0, 9).Draw(t, "jobs"))
			move(either.Draw(t, "moves"), either.Draw(t, "to"))
		}
		move(0, home[1])
		submit(0, bound)
		if accepted != bound {
			t.Fatalf("accepted %d of %d", accepted, bound)
		}
	})
}
