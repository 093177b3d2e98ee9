package leader

import "testing"

func TestWhichPeersAreSound(t *testing.T) {
	s := newStreakScene(t, 1, 2, 4, 8)
	k := s.fail(0, "op", streakLong)
	s.fail(1, "op", streakLong-1)
	s.session(2).operations = withoutOp()

	if g := (peerGroups{}).of(s.rule.sessions, k); g.sound != 2+8 {
		t.Errorf("%d slots are sound, want those of the second and the last worker", g.sound)
	}
}

func TestWorkerThatTwoCellsSlowCountsOnce(t *testing.T) {
	s := newStreakScene(t, 1, 1)
	k := s.fail(0, "op", streakLong)
	k.session.operations = withoutOp()

	groups := peerGroups{}
	groups.of(s.rule.sessions, k)
	if g := groups.of(s.rule.sessions, k); !g.take(k) || *g.slowed != 1 {
		t.Errorf("want one slot to be slowed, and %d were counted", *g.slowed)
	}
}

func TestEachWorkerGroupLimitsItsOwnSlowdowns(t *testing.T) {
	s := newStreakScene(t, 1, 1, 1, 1)
	s.session(2).group, s.session(3).group = 1, 1

	groups := peerGroups{}
	for _, i := range []int{0, 2} {
		if k := s.fail(i, "op", streakLong); !groups.of(s.rule.sessions, k).take(k) {
			t.Errorf("worker %d is not slowed", i)
		}
	}
}

// Hung handlers can leave a worker no slots, so that the limit of half does not apply to it.
func TestOnlyAProvenSlowdownNeedsASoundPeer(t *testing.T) {
	for proven, want := range map[bool]streakState{false: stateSlowed, true: stateWatched} {
		s := newStreakScene(t, 1)
		k := s.fail(0, "op", streakLong)
		k.proven, k.session.slots = proven, 0
		if got := s.rule.nextState(k, peerGroups{}); got != want {
			t.Errorf("proven: %v; the next state is %d, want %d", proven, got, want)
		}
	}
}
