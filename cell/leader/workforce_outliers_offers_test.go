package leader

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

// fillOffers starts workers with offers of their own, until the cell has n offer sets.
func (s *streakScene) fillOffers(n int) {
	for i := range n - s.rule.core.sched.Query().LiveOffers() {
		k := s.worker(fmt.Sprint("special-", i), 1, 0)
		k.offer = []cell.Operation{cell.Operation(k.id.Name)}
		k.start()
	}
	s.pass(1)
}

func TestWhichPollsAreNarrowed(t *testing.T) {
	s, p := &session{}, &Poll{Operations: []cell.Operation{"op"}}
	if s.narrow(p) != p {
		t.Error("a sound worker's poll is copied")
	}

	s.slowedFor = p.Operations
	if cell.Offers(s.narrow(p).Operations, "op") {
		t.Error("a slowed worker still offers the operation")
	}

	p.Turn = &Turn{}
	if s.narrow(p) != p {
		t.Error("a gateway's turn is narrowed again")
	}
}

func TestWhichOffersASlowdownChanges(t *testing.T) {
	for name, prepare := range map[string]func(*streakScene){
		"pinned":          func(*streakScene) {},
		"replaced":        func(s *streakScene) { s.session(0).id.Name = "gone" },
		"has not polled":  func(s *streakScene) { s.session(0).offered = false },
		"too many offers": func(s *streakScene) { s.fillOffers(sched.OffersMax) },
	} {
		s := newStreakScene(t, 1, 1)
		prepare(s)
		k := s.fail(0, "op", streakLong)
		s.rule.enter(k, stateSlowed)
		s.rule.updateOffers()

		if k.inEffect() != (name == "pinned") {
			t.Errorf("%s: the worker offers %v", name, k.session.operations)
		}
		if got := s.rule.shared.slowed; len(got) > 0 {
			t.Errorf("%s: the gateways are told %v", name, got)
		}
	}
}

func TestOnlyANewSlowdownUsesASpareOffer(t *testing.T) {
	s := newStreakScene(t, 1, 1)
	s.slow("op")
	s.fail(0, "rare", streakWatched)
	s.fillOffers(sched.OffersMax - offersSpared - 1)

	k := s.fail(0, "sms", streakLong)
	s.pass(1)
	if !k.slowed() {
		t.Error("an earlier streak has used the last spare offer")
	}
}
