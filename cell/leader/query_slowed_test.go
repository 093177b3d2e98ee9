package leader

import (
	"testing"
	"time"
)

func TestWorkerWithSeveralSlowdownsIsReportedOnce(t *testing.T) {
	s := newStreakScene(t, 1, 1)
	proven, unproven := s.slow("op"), s.slow("sms")
	proven.proven = true
	s.wantSlowed("w0[op]")

	unproven.slowedAt = s.ago(time.Minute)
	s.wantSlowed("w0[op sms]")
	if got := s.lead.Query().SlowedWorkers(); len(got) == 0 || !got[0].Proven {
		t.Errorf("got %+v, want the first operation's proof to count", got)
	}
}

func TestOnlyOneCellCountsSlowedSlots(t *testing.T) {
	s := newStreakScene(t, 2, 2)
	k := s.slow("op")
	k.proven = true
	if all, floating := s.lead.Query().slowedSlots(); all != 2 || floating != 0 {
		t.Errorf("%d slots are idle, and %d of them are floating", all, floating)
	}

	s.rule.shared.slowedElsewhere = []string{k.session.id.Name}
	if all, _ := s.lead.Query().slowedSlots(); all != 0 {
		t.Errorf("%d slots are counted in two cells", all)
	}
}
