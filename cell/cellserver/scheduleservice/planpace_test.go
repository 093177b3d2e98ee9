package scheduleservice

import (
	"testing"
	"time"
)

func TestPlansArePacedOnlyUnderLoadAndWhileOnTime(t *testing.T) {
	var p planPacer
	now := time.Unix(1000, 0)
	if p.paced(now, pacerMemory) {
		t.Error("plans are paced in a cell without submissions")
	}
	p.observe(now, pacedLatenessMax)
	if !p.paced(now, 0) {
		t.Error("plan schedules are not paced during submissions")
	}
	p.observe(now, pacedLatenessMax+1)
	p.observe(now, 0)
	if p.paced(now, 0) {
		t.Error("plans are paced although one is late")
	}
	if !p.paced(now.Add(pacerMemory), 0) {
		t.Error("pacing does not resume after the plans have caught up")
	}
}
