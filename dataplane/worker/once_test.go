package worker

import (
	"errors"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The cell runs such a job again only if its release has a delay.
func TestOnlyAChosenReleaseOfAnAtMostOnceJobHasADelay(t *testing.T) {
	cause := errors.New("no program")
	for err, chosen := range map[error]bool{
		Snooze(0): true, Unable(cause): true,
		ErrShutdown: false, unableMidway(cause): false, errStoppedWithWorker: false,
	} {
		out := outcomeOf(Outcome{}.Result, err, ErrShutdown, &Task{AtMostOnce: true})
		release := out.proto(&pb.JobLease{}).GetRelease()
		if release == nil || (release.GetDelay() != nil) != chosen {
			t.Errorf("%v: the release is %v", err, release)
		}
	}
}

func TestReleaseOfAnAtMostOnceJobShowsItsStart(t *testing.T) {
	l := newLedger(2, newVisit(assignment{}, nil))
	l.grant(l.home, []*pb.JobLease{
		{JobId: "running", AtMostOnce: true}, {JobId: "queued", AtMostOnce: true},
	}, time.Now(), time.Minute)
	l.next(time.Now())

	l.drain()
	l.giveUp()

	for key, a := range l.held {
		started := key.job == "running"
		if (a.report.outcome.GetRunTime() != nil) != started || a.extension().GetUnstarted() == started {
			t.Errorf("the outcome is %v, and the extension %v", a.report.outcome, a.extension())
		}
	}
}
