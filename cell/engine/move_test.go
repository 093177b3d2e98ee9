package engine_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// testCell is one cell in a migration test.
type testCell struct {
	t     testing.TB
	s     *engine.State
	index uint64
	now   cell.Instant
	ids   int
}

func newTestCell(t testing.TB, limits engine.Limits) *testCell {
	return &testCell{t: t, s: newState(t, limits), now: start}
}

// do applies one fact through its bytes, and checks the state.
func (x *testCell) do(f engine.Fact) engine.Result {
	x.t.Helper()
	return x.entry(&engine.Entry{Facts: []engine.Fact{f}}).Results[0]
}

func (x *testCell) entry(e *engine.Entry) engine.Applied {
	x.t.Helper()
	e.Time = x.now
	e, err := engine.DecodeEntry(engine.AppendEntry(nil, e))
	if err != nil {
		x.t.Fatal(err)
	}
	x.index++
	a := applyChecked(x.t, x.s, x.index, e)
	if err := x.s.Check(); err != nil {
		x.t.Fatal(err)
	}
	return a
}

func (x *testCell) must(f engine.Fact) engine.Result {
	x.t.Helper()
	r := x.do(f)
	if r.Err != nil || r.Duplicate {
		x.t.Fatalf("%T: %+v", f, r)
	}
	return r
}

// mustReject applies a fact that must be rejected and may change only the index.
func (x *testCell) mustReject(f engine.Fact, target error) engine.Result {
	x.t.Helper()
	x.entry(&engine.Entry{})
	before := snapshotOf(x.t, x.s)
	r := x.do(f)
	if !errors.Is(r.Err, target) {
		x.t.Fatalf("%T: %v, want %v", f, r.Err, target)
	}
	after := snapshotOf(x.t, x.s)
	if !reflect.DeepEqual(splitSnapshot(before)[1:], splitSnapshot(after)[1:]) {
		x.t.Fatalf("%T was rejected, but changed the state", f)
	}
	return r
}

var (
	testLane = cell.Lane{Tenant: "acme", Class: cell.ClassBatch}
	siteMove = cell.Move{Migration: "m", Attempt: 1}
)

func cellPolicy() tenancy.TenantPolicy {
	return tenancy.TenantPolicy{
		Tenant: "acme", Weight: 1000, Epoch: 1, Credit: tenancy.Credit{Max: 1000},
		Starts: tenancy.StartRate{Jobs: 5, Per: time.Minute},
	}
}

func cellStage(epoch cell.Epoch) *engine.StageFact {
	return &engine.StageFact{Lane: testLane, Policy: cellPolicy(), Move: siteMove, Epoch: epoch}
}

func cellMode(m cell.Mode, epoch cell.Epoch, share int32) *engine.ModeFact {
	return &engine.ModeFact{Lane: testLane, Mode: m, Epoch: epoch, Move: siteMove, Share: share}
}

func (x *testCell) submit(key string) cell.JobID {
	x.t.Helper()
	x.ids++
	f := &engine.SubmitFact{
		ID:     cell.JobID{0: 1, 13: byte(x.ids >> 16), 14: byte(x.ids >> 8), 15: byte(x.ids)},
		Tenant: "acme", Class: cell.ClassBatch,
	}
	f.Spec = engine.Spec{
		Operation: "op", Key: key, Retry: engine.Retry{AttemptsMax: 3}, Retention: time.Hour,
	}
	x.must(f)
	return f.ID
}

// run runs a job to success.
func (x *testCell) run(id cell.JobID) {
	x.t.Helper()
	x.must(&engine.GrantFact{
		ID: id, Lease: engine.Lease{Token: engine.Token{Nonce: 1}, Session: "s", Charged: 1},
	})
	x.must(&engine.OutcomeFact{
		ID: id, Token: x.s.Job(id).Lease.Token, Kind: engine.OutcomeSuccess, Charged: 10,
	})
}

// copyTo copies the lane's remaining records.
func (x *testCell) copyTo(to *testCell) {
	x.t.Helper()
	for {
		from := to.s.Lane(testLane).Cursor
		records, _, next, err := x.s.Export(testLane, from, 1<<16, 1000)
		if err != nil {
			x.t.Fatal(err)
		}
		if next == from {
			return
		}
		to.must(&engine.ImportFact{
			Lane: testLane, Move: siteMove, Begin: from, End: next, Records: records.Bytes,
		})
	}
}

// moved returns two cells after a migration. The second owns the lane, and the first keeps it on
// standby.
func moved(t testing.TB, fill func(*testCell)) (a, b *testCell) {
	a, b = newTestCell(t, fixtureLimits()), newTestCell(t, fixtureLimits())
	a.must(&engine.PolicyFact{Policy: cellPolicy()})
	fill(a)
	b.must(cellStage(2))
	a.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	a.copyTo(b)
	a.must(cellMode(cell.ModeFenced, 3, 0))
	a.copyTo(b)
	b.must(cellMode(cell.ModeOpen, 4, 1000))
	a.must(cellMode(cell.ModeStandby, 4, 1000))
	b.ids = a.ids + 100
	return a, b
}

// laneIn creates a lane in the given mode, at epoch 5 and attempt 1.
func laneIn(t testing.TB, m cell.Mode) *testCell {
	x := newTestCell(t, fixtureLimits())
	switch m {
	case cell.ModeStaged:
		x.must(cellStage(5))
		x.must(&engine.ImportFact{
			Lane: testLane, Move: siteMove, End: engine.Cursor{Seeded: engine.SeededAll},
		})
		return x
	case cell.ModeTombstone:
		x.must(cellStage(4))
		x.must(cellMode(m, 5, 0))
		return x
	case cell.ModeFenced:
		x.must(&engine.PolicyFact{Policy: cellPolicy()})
		x.must(cellMode(m, 5, 0))
		return x
	case cell.ModeOpen, cell.ModeStandby:
	}
	x.must(&engine.PolicyFact{Policy: cellPolicy()})
	x.must(cellMode(cell.ModeFenced, 4, 0))
	x.must(cellMode(m, 5, 0))
	return x
}

// TestModeTable tries every mode transition, at every relevant epoch and from this and another
// migration, and compares the results with testdata/modes.txt.
func TestModeTable(t *testing.T) {
	var b strings.Builder
	other := cell.Move{Migration: "n", Attempt: 1}
	later := cell.Move{Migration: "m", Attempt: 2}
	modes := []cell.Mode{
		cell.ModeOpen, cell.ModeFenced, cell.ModeStaged, cell.ModeStandby, cell.ModeTombstone,
	}
	for _, from := range modes {
		for _, to := range modes {
			fmt.Fprintf(&b, "%v -> %v\n", from, to)
			for _, c := range []struct {
				name  string
				epoch cell.Epoch
				move  cell.Move
			}{
				{"lower", 4, siteMove},
				{"own", 5, siteMove},
				{"own, another's", 5, other},
				{"higher", 6, siteMove},
				{"higher, a later attempt's", 6, later},
				{"higher, another's", 6, other},
			} {
				x := laneIn(t, from)
				r := x.do(&engine.ModeFact{Lane: testLane, Mode: to, Epoch: c.epoch, Move: c.move})
				l := x.s.Lane(testLane)
				answer := "refused: " + errorText(r.Err)
				switch {
				case r.Duplicate:
					answer = "done before"
				case r.Err == nil:
					answer = "done"
				}
				want := r.Err == nil
				if want != (l.Mode == to && l.Epoch == c.epoch && l.Move == c.move) ||
					r.Err == nil && r.Index != x.index && !r.Duplicate {
					t.Errorf("%v to %v at %d: %+v, and it is %v at %d",
						from, to, c.epoch, r, l.Mode, l.Epoch)
				}
				fmt.Fprintf(&b, "\t%-26s %s\n", c.name, answer)
			}
		}
	}
	const path = "testdata/modes.txt"
	if testenv.Rewrite() {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if b.String() != string(want) {
		t.Errorf("the table differs from %s: run with -rewrite and read the difference\n%s",
			path, b.String())
	}
}

// TestStageTable stages a lane over every mode.
func TestStageTable(t *testing.T) {
	for name, c := range map[string]struct {
		testCell func() *testCell
		epoch    cell.Epoch
		want     error
		mode     bool // a *ModeError
	}{
		"an unknown tenant": {
			func() *testCell { return newTestCell(t, fixtureLimits()) }, 1, nil, false,
		},
		"without an epoch": {
			func() *testCell { return newTestCell(t, fixtureLimits()) },
			0, engine.ErrMoveStale, false,
		},
		"over a migrated lane": {
			func() *testCell { return laneIn(t, cell.ModeTombstone) }, 6, nil, false,
		},
		"over a lane migrated at the same epoch": {
			func() *testCell { return laneIn(t, cell.ModeTombstone) }, 5, nil, false,
		},
		"over a lane migrated at a later epoch": {
			func() *testCell { return laneIn(t, cell.ModeTombstone) },
			4, engine.ErrMoveStale, false,
		},
		"over one staged before, empty": {
			func() *testCell { return laneIn(t, cell.ModeStaged) }, 5, nil, false,
		},
		"over a lane of a later migration": {func() *testCell {
			x := laneIn(t, cell.ModeTombstone)
			f := cellStage(5)
			f.Move.Attempt = 8
			x.must(f)
			return x
		}, 5, engine.ErrMoveStale, false},
		"over an open one, never used": {
			func() *testCell { return laneIn(t, cell.ModeOpen) }, 6, nil, false,
		},
		"over an open one, at its epoch": {
			func() *testCell { return laneIn(t, cell.ModeOpen) }, 5, engine.ErrMoveStale, false,
		},
		"over an open lane in use": {func() *testCell {
			x := laneIn(t, cell.ModeOpen)
			x.submit("")
			return x
		}, 6, nil, true},
		"over a fenced lane": {
			func() *testCell { return laneIn(t, cell.ModeFenced) }, 6, nil, true,
		},
		"over a standby lane": {
			func() *testCell { return laneIn(t, cell.ModeStandby) }, 6, nil, true,
		},
		"over an abandoned copy": {
			func() *testCell { return leftovers(t) }, 9, engine.ErrLaneFilled, false,
		},
		"over a partly wiped copy": {
			func() *testCell { x := leftovers(t); x.must(cellWipe(1)); return x }, 9,
			engine.ErrLaneFilled, false,
		},
		"over a wiped copy": {
			func() *testCell { x := leftovers(t); x.must(cellWipe(9)); return x }, 9, nil, false,
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := c.testCell()
			f := cellStage(c.epoch)
			f.Move.Attempt = 7
			r := x.do(f)
			if c.mode {
				if _, ok := errors.AsType[*engine.ModeError](r.Err); !ok {
					t.Errorf("got %v", r.Err)
				}
				return
			}
			if !errors.Is(r.Err, c.want) {
				t.Fatalf("got %v, want %v", r.Err, c.want)
			}
			l := x.s.Lane(testLane)
			if c.want == nil &&
				(l.Mode != cell.ModeStaged || l.Epoch != c.epoch || l.Cursor != engine.Cursor{} ||
					l.Charged != 0) {
				t.Errorf("staged: %+v", l)
			}
		})
	}
}

func cellWipe(n int) *engine.WipeFact {
	return &engine.WipeFact{Lane: testLane, Move: siteMove, Max: n}
}

// leftovers is a lane that left with jobs in it.
func leftovers(t testing.TB) *testCell {
	a, _ := moved(t, func(x *testCell) {
		x.submit("k")
		x.run(x.submit("l"))
	})
	a.must(cellMode(cell.ModeTombstone, 5, 0))
	return a
}

// A partly copied lane cannot be opened.
func TestPartlyCopiedLaneCannotOpen(t *testing.T) {
	x := newTestCell(t, fixtureLimits())
	x.must(cellStage(2))
	if r := x.do(cellStage(2)); !r.Duplicate || r.Index != 1 {
		t.Errorf("staged again: %+v", r)
	}
	x.must(&engine.ImportFact{Lane: testLane, Move: siteMove, End: engine.Cursor{Seeded: 7}})
	var mode *engine.ModeError
	if r := x.do(cellMode(cell.ModeOpen, 3, 0)); !errors.As(r.Err, &mode) {
		t.Errorf("got %v", r.Err)
	}
}

// A policy reopens the lanes of a tenant that is reassigned without a migration, but no migrating
// lane.
func TestPolicyOpensAgain(t *testing.T) {
	x := newTestCell(t, fixtureLimits())
	x.must(cellStage(5))
	p := cellPolicy()
	p.Epoch = 50
	x.must(&engine.PolicyFact{Policy: p})
	other := x.s.Lane(cell.Lane{Tenant: "acme", Class: cell.ClassInteractive})
	if other.Mode != cell.ModeTombstone {
		t.Fatalf("the other lane is %v", other.Mode)
	}
	x.must(cellMode(cell.ModeTombstone, 60, 0))
	p.Epoch = 55
	x.must(&engine.PolicyFact{Policy: p})
	if other.Mode != cell.ModeTombstone {
		t.Fatalf("a policy from before the migration made the lane %v", other.Mode)
	}
	p.Epoch = 61
	a := x.entry(&engine.Entry{Facts: []engine.Fact{&engine.PolicyFact{Policy: p}}})
	if other.Mode != cell.ModeOpen || x.s.Lane(testLane).Mode != cell.ModeOpen ||
		len(a.Lanes) != 2 {
		t.Fatalf("assigned again, they are %v and %v", other.Mode, x.s.Lane(testLane).Mode)
	}
	l := x.s.Lane(testLane)
	if err := l.CheckLane(59); !errors.Is(err, engine.ErrLaneMoved) {
		t.Errorf("an epoch from before the migration: %v", err)
	}
	for _, epoch := range []cell.Epoch{0, 60, 61, 99} {
		if err := l.CheckLane(epoch); err != nil {
			t.Errorf("epoch %d: %v", epoch, err)
		}
	}
}

// TestLaneErrors checks the error for every lane mode and caller epoch.
func TestLaneErrors(t *testing.T) {
	for m, want := range map[cell.Mode][4]error{ // for epochs 0, 4, 5 and 6
		cell.ModeOpen: {nil, engine.ErrLaneMoved, nil, nil},
		cell.ModeFenced: {
			engine.ErrLaneMoving, engine.ErrLaneMoving, engine.ErrLaneMoving, engine.ErrLaneMoving,
		},
		cell.ModeStaged: {
			engine.ErrLaneMoved, engine.ErrLaneMoved, engine.ErrLaneMoved, engine.ErrLaneBehind,
		},
		cell.ModeStandby: {
			engine.ErrLaneMoved, engine.ErrLaneMoved, engine.ErrLaneMoved, engine.ErrLaneBehind,
		},
		cell.ModeTombstone: {
			engine.ErrLaneMoved, engine.ErrLaneMoved, engine.ErrLaneMoved, engine.ErrLaneBehind,
		},
	} {
		x := laneIn(t, m)
		for i, epoch := range []cell.Epoch{0, 4, 5, 6} {
			f := &engine.SubmitFact{
				ID: cell.JobID{byte(i + 1)}, Tenant: "acme", Class: cell.ClassBatch, Epoch: epoch,
			}
			r, _ := x.s.Precheck(f, engine.Extra{})
			got := x.do(f)
			if !errors.Is(got.Err, want[i]) || errorText(got.Err) != errorText(r.Err) {
				t.Errorf("%v, epoch %d: got %v, but predicted %v", m, epoch, got.Err, r.Err)
			}
			var lane *engine.LaneError
			if want[i] != nil &&
				(!errors.As(got.Err, &lane) || lane.Epoch != 5 || lane.Mode != m ||
					lane.Lane != testLane) {
				t.Errorf("%v, epoch %d: %+v", m, epoch, lane)
			}
		}
	}
}

// A lane that is not open fires no timers and accepts no accounts.
func TestFencedLaneIgnoresTimersAndAccounts(t *testing.T) {
	x := newTestCell(t, fixtureLimits())
	x.must(&engine.PolicyFact{Policy: cellPolicy()})
	x.run(x.submit("k"))
	x.submit("")
	x.must(cellMode(cell.ModeFenced, 2, 0))
	before := x.s.NextTimer()
	x.now += 10 * cell.Instant(time.Hour)
	a := x.entry(&engine.Entry{
		Accounts: []engine.AccountFact{{Lane: testLane, Account: cell.LaneAccount{Rounds: 9}}},
	})
	l := x.s.Lane(testLane)
	if before != 0 || len(a.Ended)+len(a.Woken) > 0 || l.Count(engine.Succeeded) != 1 ||
		l.Keys() != 1 || l.Account != (cell.LaneAccount{}) {
		t.Errorf("timer %d, %+v, %d keys, account %+v", before, a, l.Keys(), l.Account)
	}
	x.must(cellMode(cell.ModeOpen, 3, 0))
	if l.Count(engine.Succeeded) != 0 || l.Keys() != 0 {
		t.Errorf("the reopened lane has %d finished jobs and %d expired keys",
			l.Count(engine.Succeeded), l.Keys())
	}
}

// TestInheritance follows a tenant's credit, starts and estimates.
func TestInheritance(t *testing.T) {
	a, b := moved(t, func(x *testCell) {
		x.run(x.submit(""))
		x.now += second
		x.run(x.submit(""))
		x.entry(&engine.Entry{
			Accounts: []engine.AccountFact{{
				Lane: testLane, Account: cell.LaneAccount{Rounds: 3, Deficit: -7},
			}},
			TenantAccounts: []engine.TenantAccountFact{{
				Tenant:  "acme",
				Account: cell.TenantAccount{LimitTag: 5, CreditTag: 6, Credit: 600, CreditAt: 7},
			}},
		})
	})
	from, to := a.s.Tenant("acme"), b.s.Tenant("acme")
	if to.Account.Credit != 600 || from.Account.Credit != 0 || to.Account.LimitTag != 5 ||
		to.Account.CreditTag != 6 {
		t.Errorf("moving all credit: %+v remains, %+v arrived", from.Account, to.Account)
	}
	if got := to.Starts(); !slices.Equal(got, []cell.Instant{start, start + second}) {
		t.Errorf("starts %v", got)
	}
	if e := to.Estimate("op"); e != from.Estimate("op") || e.Samples != 2 {
		t.Errorf("estimate %+v, was %+v", e, from.Estimate("op"))
	}
	l := b.s.Lane(testLane)
	if l.Charged != a.s.Lane(testLane).Charged || l.Account.Rounds != 3 || l.Account.Deficit != -7 {
		t.Errorf("the lane's account is %+v", l.Account)
	}
	// Back again with a half, while nothing else of the tenant is at the first.
	b.must(cellMode(cell.ModeFenced, 5, 0))
	b.copyTo(a)
	a.must(cellMode(cell.ModeOpen, 6, 500))
	b.must(cellMode(cell.ModeTombstone, 6, 500))
	if from.Account.Credit != 300 || to.Account.Credit != 300 { // its interactive lane never left
		t.Errorf("credit after returning half of 600 = %d and %d, want 300 each",
			from.Account.Credit, to.Account.Credit)
	}
}

// Credit that the source's other lane spends during the fence is deducted from the source's part.
func TestSpentWhileFenced(t *testing.T) {
	a, b := newTestCell(t, fixtureLimits()), newTestCell(t, fixtureLimits())
	a.must(&engine.PolicyFact{Policy: cellPolicy()})
	b.must(cellStage(2))
	a.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	a.must(cellMode(cell.ModeFenced, 3, 0))
	a.copyTo(b)
	a.entry(&engine.Entry{
		TenantAccounts: []engine.TenantAccountFact{{
			Tenant: "acme", Account: cell.TenantAccount{Credit: 700, CreditAt: start},
		}},
	})
	b.must(cellMode(cell.ModeOpen, 4, 400))
	a.must(cellMode(cell.ModeStandby, 4, 400))
	got, left := b.s.Tenant("acme").Account.Credit, a.s.Tenant("acme").Account.Credit
	if got != 400 || left != 300 {
		t.Errorf("%d of the credit moved and %d is left, want 400 and 300", got, left)
	}
}

// A tracked lane discards its oldest deletion records.
func TestTrackedDeletions(t *testing.T) {
	x := newTestCell(t, fixtureLimits())
	x.s.LetGoBeyond(10)
	x.must(&engine.PolicyFact{Policy: cellPolicy()})
	x.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	_, _, begun, err := x.s.Export(testLane, engine.Cursor{}, 1000, 1000)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for ; err == nil; n++ {
		f := &engine.SubmitFact{ID: cell.JobID{1, byte(n)}, Tenant: "acme", Class: cell.ClassBatch}
		f.Spec.Retention = time.Nanosecond
		x.must(f)
		x.must(&engine.CancelFact{ID: f.ID, Tenant: "acme"})
		x.now += second
		x.entry(&engine.Entry{})
		restored, rerr := engine.Restore(fixtureLimits(),
			strings.NewReader(string(snapshotOf(t, x.s))))
		if rerr != nil || restored.Hash() != x.s.Hash() {
			t.Fatalf("restored: %v", rerr)
		}
		_, _, _, err = x.s.Export(testLane, begun, 1<<16, 1000)
	}
	if n != 11 || !errors.Is(err, engine.ErrCursorLost) {
		t.Errorf("after %d jobs: %v", n, err)
	}
	if _, _, _, err := x.s.Export(testLane, engine.Cursor{}, 1000, 1000); err != nil {
		t.Errorf("from the beginning: %v", err)
	}
}

// A seed may take longer than the tracker keeps deletions.
func TestLongSeedKeepsUpWithDeletions(t *testing.T) {
	a, b := newTestCell(t, currentLimits()), newTestCell(t, currentLimits())
	a.s.LetGoBeyond(20)
	a.s.ShelveAll()
	b.s.ShelveAll()
	a.must(&engine.PolicyFact{Policy: cellPolicy()})
	var backlog []cell.JobID
	for i := range 400 {
		backlog = append(backlog, a.submit(fmt.Sprint("key-", i)))
	}
	b.must(cellStage(2))
	a.must(&engine.TrackFact{Lane: testLane, Move: siteMove})

	for i := 0; b.s.Lane(testLane).Cursor.Seeded != engine.SeededAll; i++ {
		a.run(backlog[i*37%len(backlog)]) // on both sides of the seed's position
		a.submit("")
		a.now = a.now.Add(2 * time.Hour) // earlier jobs and their idempotency keys expire

		from := b.s.Lane(testLane).Cursor
		records, _, next, err := a.s.Export(testLane, from, 1<<16, 10)
		if err != nil {
			t.Fatalf("chunk %d: %v", i, err)
		}
		b.must(&engine.ImportFact{
			Lane: testLane, Move: siteMove, Begin: from, End: next, Records: records.Bytes,
		})
	}
	a.copyTo(b)

	a.s.AdvanceDigest(testLane, 10_000)
	b.s.AdvanceDigest(testLane, 10_000)
	want, _ := a.s.Digest(testLane)
	if got, whole := b.s.Digest(testLane); !whole || got.Sum != want.Sum {
		t.Errorf("the copy's digest is %x (complete: %v), want %x", got.Sum, whole, want.Sum)
	}
}

// An export whose last change exactly fills it still includes the account, since no later export
// would.
func TestCopyEndsWithTheAccount(t *testing.T) {
	a, b := newTestCell(t, fixtureLimits()), newTestCell(t, fixtureLimits())
	a.must(&engine.PolicyFact{Policy: cellPolicy()})
	b.must(cellStage(2))
	a.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	a.copyTo(b)
	for steps := 1; steps < 8; steps++ {
		for range 2 {
			a.run(a.submit(fmt.Sprint(a.ids)))
		}
		for to := b.s.Lane(testLane); to.Cursor != (engine.Cursor{
			Seeded: engine.SeededAll, Change: a.s.Lane(testLane).Change,
		}); {
			begin := to.Cursor
			records, _, next, err := a.s.Export(testLane, begin, 1<<16, steps)
			if err != nil {
				t.Fatal(err)
			}
			b.must(&engine.ImportFact{
				Lane: testLane, Move: siteMove, Begin: begin, End: next, Records: records.Bytes,
			})
		}
		if got, want := b.s.Lane(testLane).Charged, a.s.Lane(testLane).Charged; got != want {
			t.Errorf("%d records at a time: charged %v, not %v", steps, got, want)
		}
	}
}

// An invalid import is rejected and changes nothing.
func TestImportRejected(t *testing.T) {
	a := newTestCell(t, fixtureLimits())
	a.must(&engine.PolicyFact{Policy: cellPolicy()})
	a.run(a.submit("k"))
	id := a.submit("l")
	a.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	records, _, next, err := a.s.Export(testLane, engine.Cursor{}, 1<<20, 1000)
	if err != nil {
		t.Fatal(err)
	}
	good := engine.ImportFact{Lane: testLane, Move: siteMove, End: next, Records: records.Bytes}
	with := func(change func(*engine.ImportFact)) *engine.ImportFact {
		f := good
		change(&f)
		return &f
	}
	b := newTestCell(t, fixtureLimits())
	b.mustReject(&good, engine.ErrTenantUnknown)
	b.must(cellStage(2))
	b.mustReject(with(func(f *engine.ImportFact) { f.Move.Attempt++ }), engine.ErrMoveStale)
	r := b.mustReject(with(func(f *engine.ImportFact) { f.Begin.Change++; f.End.Change++ }),
		engine.ErrCursor)
	if r.Cursor != (engine.Cursor{}) {
		t.Errorf("the cursor is %+v", r.Cursor)
	}
	for n := range records.Bytes {
		if n > 0 && n != len(records.Bytes) {
			// cut between records, it is a whole chunk
			r := b.do(with(func(f *engine.ImportFact) { f.Records = records.Bytes[:n] }))
			if r.Err == nil {
				b = newTestCell(t, fixtureLimits())
				b.must(cellStage(2))
			} else if !errors.Is(r.Err, engine.ErrFormat) ||
				b.s.Lane(testLane).Cursor != (engine.Cursor{}) {
				t.Fatalf("%d bytes of %d: %v", n, len(records.Bytes), r.Err)
			}
		}
	}
	b.mustReject(with(func(f *engine.ImportFact) {
		f.Records = append(slices.Clone(records.Bytes), 99, 0, 0, 0, 0)
	}), engine.ErrFormat)
	b.must(&engine.PolicyFact{Policy: tenancy.TenantPolicy{Tenant: "globex", Weight: 1, Epoch: 1}})
	taken := &engine.SubmitFact{ID: id, Tenant: "globex", Class: cell.ClassBatch}
	b.must(taken)
	b.mustReject(&good, engine.ErrJobIDTaken)
	for name, change := range map[string]func(*engine.Limits){
		"backlog_jobs_max":        func(l *engine.Limits) { l.LiveJobsMax = 1 },
		"backlog_bytes_max":       func(l *engine.Limits) { l.LiveBytesMax = 600 },
		"key_records_max":         func(l *engine.Limits) { l.KeyRecordsMax = 1 },
		"finished_cell_bytes_max": func(l *engine.Limits) { l.FinishedCellBytesMax = 5 },
	} {
		l := fixtureLimits()
		change(&l)
		c := newTestCell(t, l)
		c.must(cellStage(2))
		c.must(&engine.PolicyFact{
			Policy: tenancy.TenantPolicy{Tenant: "globex", Weight: 1, Epoch: 1},
		})
		c.must(&engine.SubmitFact{ID: cell.JobID{9}, Tenant: "globex", Class: cell.ClassBatch})
		var limit *cell.LimitError
		r := c.do(&good)
		if !errors.As(r.Err, &limit) || limit.Limit != name || limit.Scope != cell.ScopeCell ||
			c.s.Lane(testLane).Cursor != (engine.Cursor{}) {
			t.Errorf("%s: %v", name, r.Err)
		}
	}
	c := newTestCell(t, fixtureLimits())
	c.must(cellStage(2))
	c.must(&good)
	c.mustReject(&good, engine.ErrCursor)
	c.must(cellWipe(1))
	c.mustReject(&engine.ImportFact{Lane: testLane, Move: siteMove, Begin: next, End: next},
		engine.ErrLaneFilled)
	if r := c.must(cellWipe(1000)); r.Left != 0 || c.s.Lane(testLane).Cursor != (engine.Cursor{}) {
		t.Errorf("%d records are left", r.Left)
	}
}

// Any single change to a copy changes its digest, and the bucket identifies the record.
func TestDigestDetectsEveryChange(t *testing.T) {
	a, b := moved(t, func(x *testCell) {
		x.submit("k")
		x.run(x.submit("l"))
	})
	whole := func(x *testCell) engine.LaneDigest {
		for !x.s.AdvanceDigest(testLane, 1) {
		}
		d, ok := x.s.Digest(testLane)
		if !ok {
			t.Fatal("not whole")
		}
		return d
	}
	was := whole(a)
	if whole(b) != was {
		t.Fatal("the copies differ")
	}
	id := b.submit("") // a job that the other cell lacks
	now := whole(b)
	if now.Sum == was.Sum {
		t.Fatal("a job more, and the same digest")
	}
	differ := 0
	for i := range now.Buckets {
		if now.Buckets[i] == was.Buckets[i] {
			continue
		}
		differ++
		records, _ := b.s.BucketRecords(testLane, i, 0, 1000)
		if !slices.ContainsFunc(records, func(r engine.RecordDigest) bool {
			return !r.Key && r.ID == id.String()
		}) {
			t.Errorf("bucket %d differs, and has %+v", i, records)
		}
	}
	if differ != 1 {
		t.Errorf("%d buckets differ", differ)
	}
}

// Fencing and opening a lane costs the same with a hundred thousand jobs as with a thousand.
func TestModeCost(t *testing.T) {
	if sampled() {
		t.Skip("it takes seconds: set FAIRLEAD_FULL=1")
	}
	cost := func(jobs int) int64 {
		s := filledLane(t, currentLimits(), jobs)
		index, epoch := s.Index(), cell.Epoch(10)
		return testing.Benchmark(func(b *testing.B) {
			for b.Loop() {
				for _, m := range []cell.Mode{cell.ModeFenced, cell.ModeOpen} {
					index++
					epoch++
					r := s.Apply(index, &engine.Entry{
						Time: start, Facts: []engine.Fact{cellMode(m, epoch, 0)},
					}).Results[0]
					if r.Err != nil {
						b.Fatal(r.Err)
					}
				}
			}
		}).NsPerOp()
	}
	few, many := cost(1000), cost(100_000)
	if many > 20*few {
		t.Errorf("fencing and opening takes %d ns with 1,000 jobs, but %d ns with 100,000",
			few, many)
	}
}

// filledLane returns a lane with the given number of jobs.
func filledLane(t testing.TB, limits engine.Limits, jobs int) *engine.State {
	s := newState(t, limits)
	p := cellPolicy()
	p.Starts = tenancy.StartRate{}
	facts := []engine.Fact{&engine.PolicyFact{Policy: p}}
	for i := range jobs {
		f := &engine.SubmitFact{
			ID: cell.JobID{
				0: 1, 12: byte(i >> 24), 13: byte(i >> 16), 14: byte(i >> 8), 15: byte(i),
			},
			Tenant: "acme", Class: cell.ClassBatch,
		}
		f.Spec = engine.Spec{Operation: "op", Retention: time.Hour, Content: engine.Parts{
			Payload: engine.Payload{Kind: engine.PayloadJSON, Data: []byte(`{"n":1}`)},
		}.Pack()}
		switch i % 4 {
		case 0:
			f.Spec.Key = fmt.Sprint(i)
		case 1:
			f.Spec.NotBefore = start + cell.Instant(i)*second
		case 2:
			f.Spec.Deadline = start + cell.Instant(1+i)*second
		}
		facts = append(facts, f)
		if i%8 == 0 {
			facts = append(facts, &engine.CancelFact{ID: f.ID, Tenant: "acme"})
		}
	}
	for i, r := range s.Apply(1, &engine.Entry{Time: start, Facts: facts}).Results {
		if r.Err != nil {
			t.Fatalf("fact %d: %v", i, r.Err)
		}
	}
	return s
}

// BenchmarkMove copies a lane of 200,000 jobs.
func BenchmarkMove(b *testing.B) {
	limits := currentLimits()
	a := filledLane(b, limits, 200_000)
	a.Apply(2, &engine.Entry{
		Time: start, Facts: []engine.Fact{&engine.TrackFact{Lane: testLane, Move: siteMove}},
	})
	for b.Loop() {
		to := newState(b, limits)
		to.Apply(1, &engine.Entry{Time: start, Facts: []engine.Fact{cellStage(2)}})
		var bytes int
		for index := uint64(2); ; index++ {
			from := to.Lane(testLane).Cursor
			records, _, next, err := a.Export(testLane, from, 256<<10, 2048)
			if err != nil {
				b.Fatal(err)
			}
			if next == from {
				break
			}
			bytes += len(records.Bytes)
			f := &engine.ImportFact{
				Lane: testLane, Move: siteMove, Begin: from, End: next, Records: records.Bytes,
			}
			r := to.Apply(index, &engine.Entry{Time: start, Facts: []engine.Fact{f}}).Results[0]
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
		b.ReportMetric(float64(bytes)/(1<<20), "MiB")
	}
}

// goldenMoved returns a state with tracked and filled lanes in every mode, and all their records.
func goldenMoved(t testing.TB) *engine.State {
	a, b := moved(t, func(x *testCell) {
		x.submit("a key that lives")
		x.run(x.submit("a key in its window"))
		f := &engine.SubmitFact{ID: cell.JobID{7}, Tenant: "acme", Class: cell.ClassBatch}
		f.Spec = engine.Spec{Operation: "op", Key: "a key alone", Retention: time.Second}
		x.must(f)
		x.run(f.ID)
		x.now += 2 * second
		x.entry(&engine.Entry{})
	})
	b.submit("there")
	x := a
	for i, m := range []cell.Mode{
		cell.ModeFenced, cell.ModeStaged, cell.ModeStandby, cell.ModeTombstone,
	} {
		lane := cell.Lane{
			Tenant: cell.TenantID(fmt.Sprintf("t%d", i)), Class: cell.ClassInteractive,
		}
		p := cellPolicy()
		p.Tenant = lane.Tenant
		if m == cell.ModeStaged || m == cell.ModeTombstone {
			x.must(&engine.StageFact{Lane: lane, Policy: p, Move: siteMove, Epoch: 3})
		} else {
			x.must(&engine.PolicyFact{Policy: p})
			x.must(&engine.TrackFact{Lane: lane, Move: siteMove})
			for n := range 3 {
				f := &engine.SubmitFact{
					ID: cell.JobID{8, byte(i), byte(n)}, Tenant: lane.Tenant, Class: lane.Class,
				}
				f.Spec = engine.Spec{
					Operation: "op", Key: fmt.Sprint(n), Retention: time.Duration(n) * time.Second,
				}
				x.must(f)
			}
			x.must(&engine.CancelFact{ID: cell.JobID{8, byte(i), 0}, Tenant: lane.Tenant})
			x.must(&engine.CancelFact{ID: cell.JobID{8, byte(i), 1}, Tenant: lane.Tenant})
			x.now += second
			x.entry(&engine.Entry{})
			x.must(&engine.ModeFact{Lane: lane, Mode: cell.ModeFenced, Epoch: 4, Move: siteMove})
		}
		if m == cell.ModeStandby || m == cell.ModeTombstone {
			x.must(&engine.ModeFact{Lane: lane, Mode: m, Epoch: 5, Move: siteMove, Share: 300})
		}
	}
	b.must(&engine.CancelFact{ID: cell.JobID{0: 1, 15: 1}, Tenant: "acme"})
	b.copyTo(a)
	return x.s
}

// TestMovedGolden holds the snapshot's format for lanes that move.
func TestMovedGolden(t *testing.T) {
	s := goldenMoved(t)
	modes := map[cell.Mode]bool{}
	for _, l := range s.Lanes() {
		modes[l.Mode] = true
	}
	if len(modes) != 5 {
		t.Errorf("lanes in %v only", slices.Sorted(maps.Keys(modes)))
	}
	now := snapshotOf(t, s)
	old := golden(t, "snapshot-moved", now)
	restored, err := engine.Restore(engine.DefaultLimits(), strings.NewReader(string(old)))
	if err != nil {
		t.Fatal(err)
	}
	err = restored.Check()
	if err != nil || restored.Hash() != s.Hash() || string(now) != string(old) {
		t.Errorf("the golden bytes restore to a different state: %v", err)
	}
	records := splitSnapshot(old)
	for kind, n := range map[byte]int{9: 5, 10: 3} {
		got := len(slices.DeleteFunc(slices.Clone(records), func(r record) bool {
			return r.kind != kind
		}))
		if got < n {
			t.Errorf("%d records of kind %d", got, kind)
		}
	}
}

// A proof returns the entry's index and changes nothing.
func TestProve(t *testing.T) {
	x := newTestCell(t, fixtureLimits())
	if r := x.must(&engine.ProveFact{Tenant: "acme", Move: siteMove, Token: 5}); r.Index != 1 {
		t.Errorf("got %+v", r)
	}
}

// Totals count a cell's own events, not imported jobs.
func TestTotals(t *testing.T) {
	_, b := moved(t, func(x *testCell) {
		for range 5 {
			x.run(x.submit(""))
		}
	})
	accepted, ended := b.s.Totals()
	if accepted != 5 || ended != 0 || b.s.Passed() != 5 {
		t.Errorf("the last number is %d, with %d skipped and %d finished",
			accepted, b.s.Passed(), ended)
	}
	b.run(b.submit(""))
	if accepted, ended := b.s.Totals(); accepted != 6 || ended != 1 || b.s.Passed() != 5 {
		t.Errorf("the last number is %d, with %d skipped and %d finished",
			accepted, b.s.Passed(), ended)
	}
}
