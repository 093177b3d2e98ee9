package ledger

import (
	"fmt"
	"testing"
)

// fillDisk gives the cell a small disk, and returns the jobs with which globex fills it.
func (d draft) fillDisk() []*Job {
	d.SmallCell = "cell"
	jobs := d.backlog("globex", 8, 4, 1, 0.1)
	for _, j := range jobs {
		j.PayloadBytes = 1 << 20
	}
	return jobs
}

// newTenant adds a tenant and returns its name.
func (d draft) newTenant() string {
	name := fmt.Sprint("tenant-", len(d.Tenants))
	d.Tenants[name] = &Tenant{Name: name, Cell: "cell", Weight: 1}
	return name
}

// Each case has a history that is excused at one size, and breaks its promise at another.
func TestExemptionsHaveLimits(t *testing.T) {
	for _, test := range []struct {
		name, promise   string
		excused, broken int
		write           func(d draft, n int)
	}{
		{"rejected tenants with one job each", "outage-survived", 4, 5, func(d draft, n int) {
			for range n {
				end(d.add(d.newTenant(), 3, at(3, 4)), Failed, Throttled, Throttled)
			}
		}},
		{"lost jobs of one attempt", "outage-survived", 4, 6, func(d draft, n int) {
			for _, j := range d.backlog("acme", n, 1, 3, 1) {
				j.Attempts = 1
				end(j, Failed, Throttled)
			}
		}},
		{"evicted megabytes", "retained", 4, 7, func(d draft, n int) {
			for _, j := range d.fillDisk()[:n] {
				j.Views[0].State = Missing
			}
		}},
		{"bytes of a tenant that loses a result", "retained", 2 << 20, 100, func(d draft, n int) {
			d.fillDisk()
			d.job.PayloadBytes, d.job.Views[0].Dropped = n, true
		}},
		{"bytes on a small disk", "finished", 5 << 20, 100, func(d draft, n int) {
			d.SmallCell = "cell"
			d.job.PayloadBytes, d.job.Views[0].State = n, Missing
		}},
		{"slots of a flood beside a load of 3", "floor", 4, 7, func(d draft, n int) {
			for range 3 {
				d.add(d.newTenant(), 0, at(0, 15))
			}
			d.backlog("globex", 60, n, 15, 1)
		}},
		{"seconds until a rejection for the backlog", "admitted", 1, 9, func(d draft, n int) {
			d.acme.BacklogMax = 1
			j := d.add("acme", float64(n), Span{})
			j.Runs, j.Submissions[0].Effect, j.Submissions[0].Limited = nil, NotApplied, true
		}},
		{"leases lost with the gateway", "attempts-limited", 1, 0, func(d draft, n int) {
			d.Disturbances = []Disturbance{{Span: at(1, 9), LosesLeases: true}}
			d.job.Runs[0].Worker, d.job.Views[0].Losses = "w", n
			end(d.job, Succeeded, Returned, Returned)
		}},
	} {
		for n, want := range map[int]bool{test.excused: false, test.broken: true} {
			d := newDraft()
			test.write(d, n)
			if got := Check(d.History).Broken[test.promise] > 0; got != want {
				t.Errorf("%d %s: %q is broken: %t", n, test.name, test.promise, got)
			}
		}
	}
}

func TestAnOrdinaryJobIsNoRareMoment(t *testing.T) {
	for name, n := range Moments(newDraft().History) {
		if n > 0 {
			t.Errorf("%q was counted %d times", name, n)
		}
	}
}
