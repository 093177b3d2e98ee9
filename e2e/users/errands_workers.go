package users

import (
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func atMostOnce() client.Job { return client.Job{Retry: client.RetryPolicy{AtMostOnce: true}} }

// runOnce ends the attempt of an at-most-once job in every way.
func runOnce(e *errand) {
	failsOnce := func(jobs ...*job) {
		for _, j := range jobs {
			j.ends(ledger.Failed)
			j.ran(1)
		}
	}

	// Each of these workers has one slot, so each gets one job.
	occupy := func(cfg worker.Config) (*process, *job) {
		cfg.Slots, cfg.Prefetch = 1, -1
		p, j := e.work(cfg), e.submit(atMostOnce(), leaveTraces(hang), succeed)
		j.visit(1)
		return p, j
	}
	dying, killed := occupy(worker.Config{Name: "dying"})
	draining, drained := occupy(worker.Config{Name: "draining"})
	distant, cut := occupy(worker.Config{Name: "distant", StopAtLeaseEnd: true})
	e.staff()
	begin := e.Now()
	dying.kill(0)
	draining.drain()
	distant.wire.cut()

	failsOnce(killed, drained, cut)
	e.expect(strings.HasPrefix(killed.get().GetError(), "worker lost"), "the error hides the loss")
	between(e, "the end of a handler without a lease", cut.end(1), begin, begin+leaseDuration)

	limited := atMostOnce()
	limited.ExecutionTimeout = time.Second
	failed := e.submit(atMostOnce(), leaveTraces(fail))
	failsOnce(failed, e.submit(limited, hang))
	failed.retry()
	failed.ends(ledger.Failed)
	failed.ran(2)

	allSucceed(e.submit(atMostOnce(), returns(worker.Snooze(time.Second)), succeed),
		e.submit(atMostOnce(), leaveTraces(returns(worker.ErrYield)), succeed))

	// Not even an outage of the provider repeats them.
	failsOnce(e.submitMany(10, atMostOnce(), returns(worker.RetryAfter(errFailure, pollEvery)))...)
}

// offerOperations gives each worker only a part of the jobs.
func offerOperations(e *errand) {
	e.work(worker.Config{Slots: 4, Classes: []cell.Class{cell.ClassInteractive}}, "offer.mail.*")
	unwanted := []*job{
		e.submit(client.Job{Operation: "offer.mailbox"}),
		e.submit(client.Job{Operation: "offer.mail.send", Class: cell.ClassBatch}),
	}
	for _, operation := range []string{"offer.mail.send", "offer.mail.bounce.hard"} {
		j := e.submit(client.Job{Operation: operation})
		equal(e, "the operation under a prefix", allSucceed(j)[0].task.Operation, operation)
	}

	// Each operation under a prefix has its own pause.
	e.must(ensure(e.ctx, e.api.tenants.PauseTenant,
		&pb.PauseTenantRequest{Id: e.tenant, Operation: "offer.mail.spam"}))
	paused := e.submit(client.Job{Operation: "offer.mail.spam"})
	allSucceed(e.submit(client.Job{Operation: "offer.mail.send", Retry: tries(1)},
		returns(worker.Unable(errFailure)), succeed))
	e.sleep(promptly)
	paused.waitsFor(pb.WaitReason_WAIT_REASON_PAUSED)
	for _, j := range unwanted {
		j.waitsFor(pb.WaitReason_WAIT_REASON_NO_WORKER)
	}

	e.staff("offer.*")
	allSucceed(unwanted...)
	paused.cancel()
}
