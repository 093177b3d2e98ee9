package mover

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func (c *fakeControl) wantState(t *testing.T, id cell.MigrationID, prefix string) {
	t.Helper()
	if got := c.state(id); !strings.HasPrefix(got, prefix) {
		t.Fatalf("migration %s is %q, want %q", id, got, prefix)
	}
}

// stuckBeforeCopy declares m1, which the target does not stage, and then m2 between the same cells.
func stuckBeforeCopy(t *testing.T, second func(*migrate.Options)) (*fakeControl, *fakeLaneService) {
	t.Helper()
	a, b := newFakeLaneService("a"), newFakeLaneService("b")
	a.open("stuck", 1, 3)
	a.open("next", 1, 3)
	b.reject = func(_ string, m proto.Message) error {
		if r, ok := m.(*pb.StageLaneRequest); ok && r.GetTenant().GetTenant() == "stuck" {
			return errors.New("the policy does not fit")
		}
		return nil
	}
	c := newFakeControl(a, b)
	c.declare(t, "m1", "stuck", "a", "b", nil)
	t.Cleanup(start(t, c.mover(t, nil)))
	time.Sleep(10 * time.Second)
	c.declare(t, "m2", "next", "a", "b", second)
	return c, b
}

func TestFailingGateHoldsAndFreesTheTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, target := stuckBeforeCopy(t, nil)
		time.Sleep(4 * time.Minute)
		if c.state("m1") != "provisioned" || c.state("m2") != "declared" {
			t.Fatalf("after 4 minutes: %s and %s", c.state("m1"), c.state("m2"))
		}
		time.Sleep(2 * time.Minute)
		c.wantState(t, "m1", "provisioned, held: gate: staged")
		c.wantState(t, "m2", migrate.CutOver.String())

		target.set(func() { target.reject = nil })
		time.Sleep(time.Minute)
		c.wantState(t, "m1", migrate.CutOver.String())
	})
}

// A migration that gave up its turn waits for it again, and that wait is no failure.
func TestResumedMigrationWaitsForItsTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, target := stuckBeforeCopy(t, func(o *migrate.Options) { o.Manual = true })
		time.Sleep(6 * time.Minute)
		target.set(func() { target.reject = nil })
		time.Sleep(6 * time.Minute)
		if c.state("m1") != "provisioned" || c.state("m2") != "ready" {
			t.Fatalf("while m2 has the turn: %s and %s", c.state("m1"), c.state("m2"))
		}
		c.operatorAction(t, "m2", migrate.Event{Kind: migrate.EventAbort})
		time.Sleep(time.Minute)
		c.wantState(t, "m1", migrate.CutOver.String())
	})
}

// The seed gate fails for as long as the copy takes. Only a copy that stands still is held.
func TestOnlyAStalledCopyIsHeld(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newFakeLaneService("a"), newFakeLaneService("b")
		a.open("acme", 1, 1000)
		a.chunkRecords, a.latency = 1, 500*time.Millisecond
		c := newFakeControl(a, b)
		c.declare(t, "m1", "acme", "a", "b", nil)
		defer start(t, c.mover(t, nil))()
		time.Sleep(6 * time.Minute)
		if got := c.state("m1"); got != "seeding" {
			t.Fatalf("a slow copy is %s", got)
		}
		b.set(func() {
			b.reject = func(method string, _ proto.Message) error {
				if method == "ImportLane" {
					return errors.New("the cell is full")
				}
				return nil
			}
		})
		time.Sleep(6 * time.Minute)
		c.wantState(t, "m1", "seeding, held: gate: seed")

		b.set(func() { b.reject = nil })
		time.Sleep(30 * time.Second)
		if got := c.state("m1"); got != "seeding" {
			t.Errorf("a copy that advances again is %s", got)
		}
	})
}

// An operator must not need the control plane's log to learn why a cell rejects a step.
func TestRejectedStepIsExplained(t *testing.T) {
	t.Parallel()
	for _, rejected := range []string{"StageLane", "ImportLane"} {
		synctest.Test(t, func(t *testing.T) {
			a, b := newFakeLaneService("a"), newFakeLaneService("b")
			a.open("acme", 1, 3)
			b.reject = func(method string, _ proto.Message) error {
				if method == rejected {
					return errors.New("the cell is full\x1b\xff\nsecond error")
				}
				return nil
			}
			c := newFakeControl(a, b)
			c.declare(t, "m1", "acme", "a", "b", nil)
			defer start(t, c.mover(t, nil))()
			gates := func() string {
				r, _ := c.Record("m1")
				return fmt.Sprint(r.Gates)
			}

			time.Sleep(30 * time.Second)
			if !strings.Contains(gates(), "the cell is full") {
				t.Errorf("%s: the gates do not give the cause: %s", rejected, gates())
			}
			if strings.Contains(gates(), "second error") {
				t.Errorf("%s: the gates give more than the first error: %s", rejected, gates())
			}
			if strings.Contains(gates(), "\x1b") || !utf8.ValidString(gates()) {
				t.Errorf("%s: the control plane would reject the text %q", rejected, gates())
			}
			time.Sleep(6 * time.Minute)
			if got := c.state("m1"); !strings.Contains(got, "the cell is full") {
				t.Errorf("%s: the hold does not give the cause: %s", rejected, got)
			}

			b.set(func() { b.reject = nil })
			time.Sleep(time.Minute)
			c.wantState(t, "m1", migrate.CutOver.String())
			if strings.Contains(gates(), "the cell is full") {
				t.Errorf("%s: the gates still give the cause: %s", rejected, gates())
			}
		})
	}
}

func TestOnlyAStalledDigestIsHeld(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newFakeLaneService("a"), newFakeLaneService("b")
		a.open("acme", 1, 3)
		a.digestLeft, a.latency = 1000, 500*time.Millisecond
		c := newFakeControl(a, b)
		c.declare(t, "m1", "acme", "a", "b", nil)
		defer start(t, c.mover(t, nil))()

		for range 7 {
			time.Sleep(time.Minute)
			a.set(func() { a.digestLeft -= 10 })
		}
		if got := c.state("m1"); got != "shadowing" {
			t.Fatalf("with a slow digest the migration is %q, want shadowing", got)
		}

		time.Sleep(6 * time.Minute)
		c.wantState(t, "m1", "shadowing, held: gate: digest")
	})
}

func TestLongCatchUpIsNotHeld(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newFakeLaneService("a"), newFakeLaneService("b")
		a.open("acme", 1, 120)
		a.chunkRecords, a.latency = 2, 900*time.Millisecond
		c := newFakeControl(a, b)
		c.declare(t, "m1", "acme", "a", "b", nil)
		defer start(t, c.mover(t, nil))()

		time.Sleep(30 * time.Second)
		for i := range 1100 {
			if err := a.submit("acme", pb.Class_CLASS_BATCH, fmt.Sprint("late-", i)); err != nil {
				t.Fatal(err)
			}
		}
		for c.state("m1") == "seeding" {
			time.Sleep(time.Second)
		}

		time.Sleep(6 * time.Minute)
		if got, want := c.state("m1"), migrate.CatchingUp.String(); got != want {
			t.Errorf("with a shrinking lag the migration is %q, want %q", got, want)
		}
	})
}
