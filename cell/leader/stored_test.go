package leader

import (
	"cmp"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// The tests in this file give a new leader a state that was stored under the old rules of Apply.

// withFixedLimits divides the memory into fixed parts, as in a state stored without allowances.
func withFixedLimits(c *Config) {
	const keyBytes = 128
	percent := c.Capacity.MemoryBytes / 100
	c.Capacity.MemoryBytes = 0
	c.Limits.LiveBytesMax, c.Limits.FinishedCellBytesMax = 40*percent, 10*percent
	c.Limits.KeyRecordsMax = 8 * percent / keyBytes
}

// applyStored applies an entry that another leader has logged.
func (c *sizedCell) applyStored(f engine.Fact) {
	entry := &engine.Entry{Time: c.now, Facts: []engine.Fact{f}}
	c.must(c.state.Apply(c.state.Index()+1, entry).Results[0].Err)
}

func TestLeaderTurnsOnTheRulesBeforeItDecides(t *testing.T) {
	c := newSizedCell(t, 16<<20, largeDisk)
	want := c.state.Limits()
	if want != want.WithCurrentRules() || !want.HasAllowances() || want.FailedBytesSpared == 0 {
		t.Fatalf("a new cell lacks a rule: %+v", want)
	}
	c.mustSubmit(1, sizedJob{})
	c.applyStored(&engine.LimitsFact{Limits: engine.DefaultLimits()})

	// The call is there before the new leader's first entry.
	c.reopen(16<<20, largeDisk)
	submit := &Submit{Items: []engine.SubmitFact{{
		ID: cell.JobID{1}, Tenant: tenantName(0), Class: cell.ClassBatch,
		Spec: engine.Spec{Operation: "op", Retention: time.Hour},
	}}}
	c.lead.Enqueue(&Call{Submit: submit})
	entry, done := c.lead.Seal(c.now, 1)
	if entry == nil || len(entry.Facts) != 1 || len(done) != 0 {
		t.Fatalf("the first entry is %+v and %d calls are done, want only the limits",
			entry, len(done))
	}
	if ahead, _ := c.lead.SealAhead(c.now, 2); ahead != nil {
		t.Fatalf("%+v was sealed before the limits were applied", ahead)
	}

	_, err := c.lead.Applied(c.now, c.state.Apply(c.state.Index()+1, entry))
	c.must(err)
	if got := c.state.Limits(); got != want {
		t.Fatalf("the limits are %+v, want %+v", got, want)
	}

	c.wait(time.Millisecond)
	if got := c.state.Count(engine.Ready); got != 2 {
		t.Errorf("%d jobs are ready, want the stored one and the new one: %+v", got, submit.Results)
	}
	c.must(c.state.Check())
}

func TestAllowancesReplaceStoredFixedLimits(t *testing.T) {
	job := sizedJob{payload: 16 << 10}
	for explicit, grows := range map[int64]bool{0: true, 1 << 20: false} {
		c := newSizedCell(t, 4<<20, largeDisk, withFixedLimits, func(c *Config) {
			c.Limits.LiveBytesMax = cmp.Or(explicit, c.Limits.LiveBytesMax)
		})
		before := c.flood(job)

		c.reopen(4<<20, largeDisk, func(c *Config) { c.Capacity.LiveBytesMax = explicit })
		more := c.flood(job)
		if grows && more < 15*before || !grows && more != 0 {
			t.Errorf("backlog-bytes-max %d: %d jobs fit, and %d more with allowances",
				explicit, before, more)
		}
		c.must(c.state.Check())
	}
}

// A leader logs its limits at once, which may be before it knows the size of the disk.
func TestUpgradeOnADiskOfUnknownSizeEvictsNothing(t *testing.T) {
	c := newSizedCell(t, 16<<20, 0, withFixedLimits)
	for c.state.Evictions().Other.Jobs == 0 {
		c.mustSubmit(10, sizedJob{tenant: 1})
		c.work(resultOfSize(8 << 10))
	}
	c.flood(sizedJob{tenant: 2, payload: 8 << 10})
	jobs, evictions := c.state.JobCount(), c.state.Evictions()

	c.reopen(16<<20, 0)
	c.mustSubmit(1, sizedJob{})
	if got := c.state.JobCount(); got != jobs+1 || c.state.Evictions() != evictions {
		t.Errorf("%d of %d jobs remain after the evictions %+v", got-1, jobs, c.state.Evictions())
	}
}

func TestUpgradeOnSmallDiskRejectsNoIdleTenant(t *testing.T) {
	c := newSizedCell(t, 4<<30, 2<<30, withFixedLimits)
	for tenant := 1; c.state.Held().Disk <= diskAllowanceMin; tenant++ {
		c.mustSubmit(32, sizedJob{tenant: tenant, payload: 256 << 10})
	}

	c.reopen(4<<30, 2<<30)
	c.mustSubmit(1, sizedJob{})
}

func TestKeysDoNotWaitInAStoredSplitWithoutATime(t *testing.T) {
	m := newManualMigration(t)
	for _, class := range cell.Classes() {
		m.lane.Class = class
		m.mode(cell.ModeFenced)
		m.mode(cell.ModeStandby)
	}

	m.epoch++
	open := &engine.ModeFact{Lane: m.lane, Mode: cell.ModeOpen, Epoch: m.epoch, Move: m.move}
	m.index++
	m.state.Apply(m.index, &engine.Entry{Time: m.now, Facts: []engine.Fact{open}})
	m.restart()
	if !m.state.Tenant("a").Split() {
		t.Fatal("the tenant is not split")
	}

	m.worker("w", 4, 0).start()
	if m.withKey(accountKey()).started == 0 {
		t.Error("the job waits")
	}
}
