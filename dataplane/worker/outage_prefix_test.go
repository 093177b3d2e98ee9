package worker

import (
	"fmt"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// failUnderPrefix grants a job of each operation, and has the first one find that it cannot run.
func failUnderPrefix(l *ledger, cause outageCause, now time.Time, operations ...string) {
	l.entries = []string{"mail.*", "sms"}
	for _, operation := range operations {
		lease := &pb.JobLease{JobId: fmt.Sprint(len(l.held)), Operation: operation}
		l.grant(l.home, []*pb.JobLease{lease}, now, time.Minute)
	}
	l.unable(l.next(now), cause, now)
}

func TestBrokenHandlerWithdrawsTheWholePrefix(t *testing.T) {
	l, now := newLedger(2, newVisit(assignment{}, nil)), time.Now()

	failUnderPrefix(&l, causeWorker, now, "mail.send", "mail.bounce")

	if offer, _, _ := l.offers(l.entries, now); len(offer) != 1 || offer[0] != "sms" {
		t.Errorf("the worker offers %v", offer)
	}
	if out := l.home.ended[0].report.outcome; out.GetRelease().GetDelay() != nil {
		t.Errorf("a job that another worker can run has the outcome %v", out)
	}
}

func TestOutageOfOneOperationKeepsThePrefix(t *testing.T) {
	l, now := newLedger(3, newVisit(assignment{}, nil)), time.Now()

	failUnderPrefix(&l, causeOperation, now, "mail.new", "mail.new", "mail.send")

	if offer, trial, _ := l.offers(l.entries, now); len(offer) != 2 || trial {
		t.Errorf("the worker offers %v", offer)
	}
	if out := l.home.ended[0].report.outcome; out.GetRelease().GetDelay().AsDuration() <= 0 {
		t.Errorf("the operation's second job has the outcome %v", out)
	}
	if next := l.next(now).lease; next.GetOperation() != "mail.send" {
		t.Errorf("the next job is %v", next)
	}
}

func TestOutagesOfAPrefixAreLimited(t *testing.T) {
	l := newLedger(1, newVisit(assignment{}, nil))
	for i := range partialOutagesMax + 1 {
		failUnderPrefix(&l, causeOperation, time.Now(), fmt.Sprint("mail.", i))
	}

	if n := len(l.partialOutages); n > partialOutagesMax {
		t.Errorf("the worker remembers %d outages", n)
	}
}

func TestOnlyTheWorkersOwnOutageFailsItsProbe(t *testing.T) {
	for _, cause := range []outageCause{causeOperation, causeWorker, causeService} {
		s := &session{
			cfg: Config{Slots: 1}, ledger: newLedger(1, newVisit(assignment{}, nil)),
			handlers: map[string]HandlerFunc{"mail.*": noop},
		}
		now := time.Now()
		failUnderPrefix(&s.ledger, cause, now, "mail.send")
		s.ledger.giveUp()

		if problem := s.livenessProblem(now); (problem != "") != (cause == causeWorker) {
			t.Errorf("with cause %d, the problem is %q", cause, problem)
		}
	}
}
