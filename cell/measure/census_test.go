package measure

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/census"
)

func (f *fakeLeader) wantCensus(t *testing.T, active, rejected int64, most bool) {
	t.Helper()
	c := f.c.Situation().Census
	if _, got := c.Affected(); c.Active != active || got != rejected || c.MostAffected() != most {
		t.Errorf("the census is %+v, want %d of %d rejected, and %t", c, rejected, active, most)
	}
}

func TestCensusOfRejections(t *testing.T) {
	for name, c := range map[string]struct {
		served, rejected, each int64
		reason                 string
		counted                int64
		most                   bool
	}{
		"half":                       {2, 2, 50, "QUOTA", 2, false},
		"over half":                  {2, 3, 50, "QUOTA", 3, true},
		"a lone flood":               {0, 1, 5000, "BACKLOG_JOBS_MAX", 1, false},
		"the only tenant is paused":  {0, 1, 50, "PAUSED", 1, true},
		"a few typos":                {0, 3, 3, "BAD_FIELD", 0, false},
		"tenants that rarely submit": {0, 1000, 1, "BAD_FIELD", 1000, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLeader(nil)
			for i := range c.served {
				f.run(cell.TenantID(fmt.Sprint("served", i)), "mail", 0, time.Second)
			}
			for i := range c.rejected {
				f.c.NoteRejected(cell.TenantID(fmt.Sprint("rejected", i)), c.reason, "", c.each)
			}

			f.pass(time.Second)
			f.wantCensus(t, c.served+c.rejected, c.counted, c.most)
			f.pass(census.RejectionWindow)
			f.wantCensus(t, 0, 0, false)
		})
	}
}

// A deploy that loses the tenant's header must show as soon in a busy cell as in a quiet one.
func TestATenantIsIdleAMinuteAfterItsLastJob(t *testing.T) {
	for _, jobs := range []int{1, 10_000} {
		f := newLeader(nil)
		for range jobs {
			f.run("acme", "mail", 0, time.Millisecond)
		}

		for range census.Window/time.Second - 1 {
			f.pass(time.Second)
		}
		f.wantCensus(t, 1, 0, false)

		f.pass(2 * time.Second)
		f.wantCensus(t, 0, 0, false)
	}
}

func TestCensusOutlastsARetryDelayOfAMinute(t *testing.T) {
	f := newLeader(nil)
	f.c.NoteRejected("acme", "PAUSED", "", rejectedMin)
	f.pass(time.Minute + 5*time.Second)
	f.wantCensus(t, 1, 1, true)
}

func TestCensusLimitsOutsiders(t *testing.T) {
	f := newLeader(nil)
	f.moved = map[cell.Lane]bool{}
	for i := range OutsidersMax + 1 {
		id := cell.TenantID(fmt.Sprint("new", i))
		f.moved[batch(id)], f.moved[cell.Lane{Tenant: id, Class: cell.ClassInteractive}] = true, true
		f.c.NoteRejected(id, "NOT_FOUND", "", 1)
	}
	f.pass(time.Second)
	f.wantCensus(t, OutsidersMax, OutsidersMax, true)

	f.moved = nil // they were created
	f.pass(time.Second)
	f.wantCensus(t, 0, 0, false)
}

func TestCensusForgetsADeletedTenant(t *testing.T) {
	f := newLeader(nil)
	f.c.NoteRejected("acme", "BAD_FIELD", "confidential", rejectedMin)
	f.pass(time.Second)

	f.c.Forget("acme")
	if examples := f.c.Situation().Census.Groups[0].Examples; len(examples) > 0 {
		t.Errorf("the census still has %v", examples)
	}
	f.pass(time.Second)
	f.wantCensus(t, 0, 0, false)
}
