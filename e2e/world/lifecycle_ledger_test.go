package world

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	sdk "github.com/fairlead/fairlead/dataplane/client"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// entryLabel holds a job's index in the ledger.
	entryLabel = "entry"
	// deliveryMax is the average time by which a lease may outlast its handler.
	deliveryMax = 500 * time.Millisecond
)

// ledger records the jobs of a lifecycle as their handlers see them. It reads no log.
type ledger struct {
	mu      sync.Mutex
	entries []ledgerEntry
}

type ledgerEntry struct {
	tenant            string
	runTime           time.Duration
	started, finished bool
}

func (l *ledger) add(e ledgerEntry) (index int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, e)
	return len(l.entries) - 1
}

// mark records that a job has started or finished, and returns its previous entry.
func (l *ledger) mark(index int, finished bool) ledgerEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.entries[index]
	l.entries[index].started, l.entries[index].finished = true, finished
	return before
}

func (l *ledger) all() []ledgerEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries)
}

// startLedgerWorkers starts workers of the Go SDK. They serve all cells at once or, with the
// feature floatingWorkers, one at a time.
func (o operator) startLedgerWorkers() {
	fleet := &fleetTest{operator: o, released: o.has(floatingWorkers)}
	registry := sdkworker.NewRegistry()
	must(0, registry.Add(plainOperation, o.runLedgerJob))

	for i := range cellNames {
		w := must(sdkworker.New(sdkworker.Config{
			Client: fleet.connection(o.keys.worker), Name: fmt.Sprint("worker-", i),
			Slots: slotsPerCell, LeaseDuration: leaseDuration, DrainTimeout: -1,
			Logger: o.logger("worker"),
		}, registry))
		o.tasks.Go(func() { o.fail("no worker stops", "%v", w.Run(o.alive)) })
	}
}

func (w *world) runLedgerJob(ctx context.Context, task *sdkworker.Task) (sdk.Payload, error) {
	const invariant = "a job on a healthy worker runs once"

	index := must(strconv.Atoi(task.Labels[entryLabel]))
	e := w.ledger.mark(index, false)
	if e.started {
		w.fail(invariant, "%s of %s has started again", task.ID, e.tenant)
	}
	if !pause(ctx, e.runTime) {
		w.fail(invariant, "%s of %s was stopped: %v", task.ID, e.tenant, context.Cause(ctx))
	}
	w.ledger.mark(index, true)
	return sdk.Payload{}, nil
}

// submitToLedger submits a job, and returns its index in the ledger.
func (s *step) submitToLedger(tenant string, runTime, delay time.Duration) int {
	index := s.ledger.add(ledgerEntry{tenant: tenant, runTime: runTime})
	job := &pb.JobSpec{
		Operation: plainOperation, Class: s.class(), Delay: durationpb.New(delay),
		IdempotencyKey: fmt.Sprint("entry-", index),
		Labels:         map[string]string{entryLabel: strconv.Itoa(index)},
	}
	if s.chance(50) {
		job.ConcurrencyKeys = []*pb.ConcurrencyKey{{Key: "printer", Max: 1}}
	}

	operator{s.client}.await("every tenant is served", func() error {
		_, err := s.forTenant(tenant).quietly().call(&pb.SubmitRequest{Job: job})
		return err
	})
	return index
}

func (s *step) submitShortJobs() {
	for _, id := range tenantIDs {
		s.submitToLedger(id, s.seconds(2).AsDuration(), 0)
	}
}

// startLongJob starts a job that ends during an evacuation, soon after it, or several leases later.
func (s *step) startLongJob() {
	index := s.submitToLedger(s.tenant, leaseDuration+s.seconds(30).AsDuration(), 0)
	operator{s.client}.await("every tenant is served", func() error {
		if !s.ledger.all()[index].started {
			return fmt.Errorf("the long job of %s has not started", s.tenant)
		}
		return nil
	})
}

// awaitJobs waits until every job in the ledger has run, and its cell has the outcome.
func (o operator) awaitJobs() {
	o.await("every job finishes", func() error {
		for i, e := range o.ledger.all() {
			if !e.finished {
				return fmt.Errorf("entry %d of the ledger is %+v", i, e)
			}
		}
		if j, ok := o.model.unfinishedJob(); ok {
			return fmt.Errorf("%v of %v is %v", j.id, j.lane, j.state)
		}
		return nil
	})
}

// compareBill compares one cost report with the ledger. No job may be running.
func (o operator) compareBill() {
	bill, cells, err := o.readBill()
	if err != nil {
		o.fail(billInvariant, "%v", err)
	}
	for _, c := range cells {
		if c.GetProblem() != "" || len(c.GetMissing()) > 0 {
			o.fail(billInvariant, "no record was lost, but the report says %v", c)
		}
	}

	ran := map[string]usage{}
	for _, e := range o.ledger.all() {
		u := ran[e.tenant]
		ran[e.tenant] = usage{u.jobs + 1, u.slotSeconds + e.runTime.Seconds()}
	}
	for _, id := range tenantIDs {
		got, want := bill[id], ran[id]
		tolerance := float64(want.jobs) * deliveryMax.Seconds()
		if got.jobs != want.jobs || math.Abs(got.slotSeconds-want.slotSeconds) > tolerance {
			o.fail(billInvariant, "%s is billed for %+v, and ran %+v", id, got, want)
		}
	}
}
