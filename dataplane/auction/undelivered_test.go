package auction

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func (r *rig) leave(session string, sequence int64) []*Turn {
	p := pollOf(session, sequence, 4)
	p.Leaving = true
	return r.open(p)
}

func TestUndeliveredGrantsAreGivenBack(t *testing.T) {
	for name, depart := range map[string]func(*rig){
		"stopped": func(r *rig) { r.leave("w", 2) },
		"roamed":  func(r *rig) { r.open(pollOf("w", 3, 4)) },
		"died":    func(r *rig) { r.wait(fullSilence) },
	} {
		t.Run(name+" before the grant", func(t *testing.T) {
			r, slow := leaveSlowCellBehind(t)
			depart(r)
			r.grant(slow)
			r.wait(TickEvery)
			r.want(r.Undelivered(), map[cell.ID]int64{"slow": 1})
		})

		t.Run(name+" after the grant", func(t *testing.T) {
			r, slow := leaveSlowCellBehind(t)
			r.grant(slow)
			r.want(r.Undelivered(), nil)
			depart(r)
			r.want(r.Undelivered(), map[cell.ID]int64{"slow": 1})
			r.want(r.Undelivered(), nil)
		})
	}
}

func TestLastPollAtAnotherGatewayChecksEveryCell(t *testing.T) {
	r, slow := leaveSlowCellBehind(t)
	r.grant(r.only(r.leave("stranger", 7)))
	if _, again := r.Respond(r.now, "stranger"); again == 0 {
		t.Fatal("the poll ends before the slow cell has seen its leases")
	}

	r.grant(slow)
	r.want(r.Next(r.now), map[cell.ID]int64{"slow": 0})
}

func TestFrozenCellDoesNotKeepAWorkerFromLeaving(t *testing.T) {
	r, _ := leaveSlowCellBehind(t)
	r.leave("stranger", 7)
	r.wait(leavingPatience)
	r.want(r.respond("stranger"), nil)
}

func TestFailedTurnIsFollowedByOneCheck(t *testing.T) {
	r := newRig(t, "a")
	r.show("a", r.status(oneJob()))
	r.Finish(r.now, r.only(r.open(pollOf("w", 1, 4))), Result{})

	r.Finish(r.now, r.only(r.leave("w", 2)), Result{})
	r.want(r.Next(r.now), nil)
}
