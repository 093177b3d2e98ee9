package health

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

const start = cell.Instant(500_000 * time.Hour)

func finished(cell.JobID) bool { return false }

func TestCountsEqualALog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var f Failures
		var failures []cell.Instant
		now := start
		for range rapid.IntRange(1, 60).Draw(t, "events") {
			now = now.Add(rapid.SampledFrom([]time.Duration{
				0, time.Second, time.Minute, time.Hour,
			}).Draw(t, "pause"))
			if rapid.Bool().Draw(t, "fails") {
				f.Fail(now, Failure{Tenant: "acme", Name: "op", First: true})
				failures = append(failures, now)
			} else {
				f.Succeed(now, "acme", "op")
			}
			var got, want int64
			for _, at := range failures {
				if bucketOf(at) > bucketOf(now)-buckets {
					want++
				}
			}
			for _, x := range f.Of(now, "acme", finished) {
				got += x.Failed
			}
			if got != want || len(f.Of(now, "globex", finished)) > 0 ||
				want == 0 && len(f.tenants) > 0 {
				t.Fatalf("%d failures, want %d; %d tenants", got, want, len(f.tenants))
			}
		}
	})
}

func TestRecoveryNeedsSuccessesAndCalm(t *testing.T) {
	var f Failures
	for range 50 {
		f.Fail(start, Failure{Tenant: "acme", Name: "op", First: true})
	}
	for i := 1; i < streakCertain; i++ {
		f.Succeed(start, "acme", "op")
		soon, later := f.Of(start, "acme", finished)[0], f.Of(start.Add(calm), "acme", finished)[0]
		if soon.Recovered || later.Recovered != (i >= streakEnough) {
			t.Fatalf("after %d successes: %+v, then %+v", i, soon, later)
		}
	}
	f.Succeed(start, "acme", "op")
	if len(f.Of(start, "acme", finished)) > 0 {
		t.Error("a long streak did not end the failures")
	}
}

func TestOneTenantCannotCrowdOutAnother(t *testing.T) {
	var f Failures
	f.Fail(start, Failure{Tenant: "acme", Name: "op"})
	for i := range 3 * totalsMax {
		f.Fail(start.Add(time.Duration(i)), Failure{Tenant: "hooli", Name: fmt.Sprint(i)})
		f.Succeed(start, "hooli", fmt.Sprint(i))
	}
	own, flood := f.Of(start, "acme", finished), f.Of(start, "hooli", finished)
	if len(own) != 1 || len(flood) != TenantNamesMax || len(f.totals) != totalsMax {
		t.Errorf("%d and %d names, %d totals", len(own), len(flood), len(f.totals))
	}
	if _, known := f.OfAll(start, "new"); known {
		t.Error("the successes of a name without a counter are known")
	}
	later := start.Add(2 * Window)
	f.Succeed(later, "acme", "new")
	if n, known := f.OfAll(later, "new"); n.Succeeded != 1 || !known {
		t.Error("expired totals were not replaced")
	}
	f.Fail(start.Add(48*time.Hour), Failure{Tenant: "acme", Name: "new"})
	if len(f.tenants) != 1 {
		t.Errorf("after two days without a survey, %d tenants have records", len(f.tenants))
	}
}

func TestSeriesEqualsALog(t *testing.T) {
	type event struct {
		at      cell.Instant
		backlog int64
	}
	pause := rapid.SampledFrom([]time.Duration{
		0, 7 * time.Second, 9 * time.Minute, 5 * time.Hour, 30 * time.Hour,
	})
	rapid.Check(t, func(t *rapid.T) {
		var s Series
		var log []event
		now := start
		for i := range rapid.Int64Range(1, 20).Draw(t, "events") {
			now = now.Add(pause.Draw(t, "pause"))
			s.Add(now, Activity{Succeeded: 1, Backlog: i})
			log = append(log, event{now, i})
		}
		now = now.Add(pause.Draw(t, "idle"))
		window := rapid.SampledFrom([]time.Duration{time.Hour, 24 * time.Hour}).Draw(t, "window")
		step, _ := Step("window", window)
		points := s.Points(now, window, step)
		if n := len(points); n > int(window/step) || now.Sub(points[n-1].Start) >= step {
			t.Fatalf("%d points, the last at %v", n, points[n-1].Start)
		}
		for _, p := range points {
			var want Activity
			for _, e := range log {
				if e.at < p.Start.Add(step) {
					want.Backlog = e.backlog
					if e.at >= p.Start {
						want.Succeeded++
					}
				}
			}
			if p.Activity != want || p.Covered <= 0 || p.Covered > step {
				t.Fatalf("%+v, want %+v", p, want)
			}
		}
	})
}
