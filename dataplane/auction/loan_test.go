package auction

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

// waitForProof waits until backlogs may borrow a worker, while the cells repeat their statuses.
func (r *rig) waitForProof() {
	for range proofPatience / loanPause {
		for _, s := range r.sources {
			again := *s.status
			r.version++
			again.Version = r.version
			r.show(s.ID, &again)
		}
		r.wait(loanPause)
	}
}

func TestOnlyAnUnprovenSlowdownLendsItsWorker(t *testing.T) {
	for _, waiting := range []sharing.Bid{oneJob(), backlog(1)} {
		r := newRig(t, "a", "b")
		r.open(pollOf("bad", 1, 4))
		waitWithProof := func(d time.Duration, proven bool) {
			r.slow("a", proven)
			r.show("b", r.status(waiting))
			r.wait(d)
		}

		waitWithProof(0, false)
		r.wantSlowed(true, "at first")
		if waiting.Priority == sharing.Shared {
			for range proofPatience/loanPause - 1 {
				waitWithProof(loanPause, false)
			}
			r.wantSlowed(true, "while a proof may come")
		}
		for range 2 {
			waitWithProof(loanPause, false)
			r.wantSlowed(false, "while another cell waits")
			waitWithProof(loanLasts, false)
			r.wantSlowed(true, "after a loan")
		}
		waitWithProof(loanPause, true)
		r.wantSlowed(true, "with proof")
	}
}

// The slowing cell may need the slot for a trial job.
func TestFreedSlotWaitsBeforeALoan(t *testing.T) {
	r := newRig(t, "a", "b")
	full := pollOf("bad", 1, 1)
	full.Leases = map[cell.ID]int64{"b": 1}
	r.open(full)
	r.slow("a", false)
	r.show("b", r.status(oneJob()))
	r.wait(loanPause)

	r.open(pollOf("bad", 2, 1))
	r.wait(loanPause - TickEvery)
	r.wantSlowed(true, "soon after its job")
	r.wait(TickEvery)
	r.wantSlowed(false, "after a pause")
}

func TestLentWorkerGetsNoTurnWithTheSlowingCell(t *testing.T) {
	r := newRig(t, "a", "b")
	r.open(pollOf("bad", 1, 4))
	status := r.status(backlog(100))
	status.Slowed = []sharing.Slowdown{{Session: "bad", Operation: "export"}}
	r.show("a", status)
	r.show("b", r.status(backlog(1)))
	r.waitForProof()

	if turn := r.only(r.Next(r.now)); turn.Cell != "b" {
		t.Errorf("the worker has a turn with %s", turn.Cell)
	}
}

func TestLoanPassesNoEqualBidForAnotherOperation(t *testing.T) {
	for _, waiting := range []sharing.Bid{oneJob(), backlog(1)} {
		r := newRig(t, "a", "b")
		r.open(pollOf("bad", 1, 4))
		r.slow("a", false)

		other := backlog(1)
		other.Pool = r.workers["bad"].pool.id
		status := r.status(other)
		status.Uses = append(status.Uses, sharing.Use{Pool: other.Pool, Slots: 4})
		status.Slowed = r.source("a").status.Slowed
		r.show("a", status)
		r.show("b", r.status(waiting))

		if waiting.Priority == sharing.Shared {
			r.waitForProof()
		} else {
			r.wait(loanPause)
		}
		r.wantSlowed(waiting.Priority == other.Priority, fmt.Sprint("at priority ", waiting.Priority))
	}
}

func TestBacklogWithMoreSlotsElsewhereBorrowsNoWorker(t *testing.T) {
	for _, leases := range []int64{4, 5} {
		r := newRig(t, "a", "b")
		r.open(pollOf("bad", 1, 4))
		r.slow("a", false)
		waiting := backlog(1)
		waiting.Leases = leases
		r.show("b", r.status(waiting))

		r.waitForProof()
		r.wantSlowed(leases > 4, fmt.Sprint("beside ", leases, " leases"))
	}
}

// openWithSMS adds the worker "bad", which runs a second operation.
func (r *rig) openWithSMS() {
	p := pollOf("bad", 1, 4)
	p.Operations = []cell.Operation{"export", "sms"}
	r.open(p)
}

func TestLoanEndsNearADeadlineOfAnotherOperation(t *testing.T) {
	for _, expiring := range []cell.Operation{"export", "import", "sms"} {
		r := newRig(t, "a", "b")
		r.openWithSMS()
		r.slow("a", false)
		r.show("b", r.status(oneJob()))
		r.wait(loanPause)
		r.wantSlowed(false, "while another cell waits")

		status := r.status()
		status.Slowed, status.Expiring = r.source("a").status.Slowed, []cell.Operation{expiring}
		r.show("a", status)
		r.wantSlowed(expiring == "sms", fmt.Sprint("near a deadline of ", expiring))
	}
}

// A loan that kept both cells away would only idle the worker.
func TestCellsThatSlowDifferentOperationsBorrowInTurn(t *testing.T) {
	r := newRig(t, "a", "b")
	r.openWithSMS()
	for id, op := range map[cell.ID]cell.Operation{"a": "export", "b": "sms"} {
		status := r.status(oneJob())
		status.Slowed = []sharing.Slowdown{{Session: "bad", Operation: op}}
		r.show(id, status)
	}

	for _, want := range []struct{ offered, lender string }{{"sms", "b"}, {"export", "a"}} {
		r.wait(loanPause)
		w := r.workers["bad"]
		keepsOneCellAway := w.loan.lenders == ","+r.source(cell.ID(want.lender)).key
		if !keepsOneCellAway || !cell.Offers(w.pool.Operations, cell.Operation(want.offered)) {
			t.Errorf("the worker offers %v with the loan %+v, want %+v", w.pool.Operations, w.loan, want)
		}
		r.wait(loanLasts)
	}
}
