package world

import (
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	plainOperation      = "email"
	privateOperation    = "private" // only the tenant's own worker offers it
	misspelledOperation = "e-mail"  // no worker offers it

	ownWorkersTenant = "initech"
	fleetInterval    = 5 * time.Second
	slotsPerCell     = 4
	leaseDuration    = 8 * time.Second
	// jobTimeMax is the run time of a long job. It outlasts a lease, and often a migration.
	jobTimeMax = 14 * time.Second
)

var platformOperations = []string{plainOperation, heldBudget, rateBudget}

// A job's behavior label tells the worker what to do with it.
const (
	behaviorLabel = "behavior"

	succeeds   = "succeeds"
	runsLong   = "runs-long"
	failsOnce  = "fails-once"
	failsHard  = "fails-hard"
	isReleased = "is-released"
	fansOut    = "fans-out"
	isWoken    = "is-woken"
)

var behaviors = []string{
	succeeds, succeeds, fansOut, isWoken, runsLong, failsOnce, failsHard, isReleased,
}

// worker is a worker with one slot.
type worker struct {
	client
	session    string
	operations []string
	floating   bool
}

func (w *world) startWorkers() {
	c := client{world: w, name: "worker", quiet: true}
	for _, name := range cellNames {
		for i := range slotsPerCell {
			x := worker{
				c.inCell(name).withKey(w.keys.worker), fmt.Sprint(name, "-", i),
				platformOperations, false,
			}
			if w.has(floatingWorkers) {
				x.cell, x.floating = "", true
			}
			if x.floating && (i > 0 || w.seed%2 == 0) {
				w.tasks.Go(x.workShared)
			} else {
				w.tasks.Go(x.work)
			}
		}
	}
	if w.has(ownWorkers) {
		w.tasks.Go(func() { runOwnWorker(c) })
	}
}

// runOwnWorker runs a tenant's own worker. It needs a new key after a deletion or a restore.
func runOwnWorker(c client) {
	req := &pb.CreateKeyRequest{Tenant: ownWorkersTenant, Scopes: []pb.Scope{pb.Scope_SCOPE_WORK}}
	for ; c.alive.Err() == nil; pause(c.alive, 3*time.Second) {
		key, err := call[*pb.CreateKeyResponse](c, req)
		if err == nil && pause(c.alive, time.Second) {
			worker{c.withKey(key.GetSecret()), "own", []string{privateOperation}, false}.work()
		}
	}
}

// work runs jobs until the run ends, or the gateway rejects a tenant's API key.
func (w worker) work() {
	for failures := 0; w.alive.Err() == nil; {
		wait := 20 * time.Second
		if w.floating {
			if resp, err := w.assign(); err == nil {
				w.cell = resp.GetCell()
			}
			wait = fleetInterval
		}
		leases, err := w.lease(wait)
		if connect.CodeOf(err) == connect.CodeUnauthenticated && w.key != w.keys.worker {
			return
		}
		failures++
		if err == nil {
			failures = 0
		}
		pause(w.alive, time.Duration(min(failures, 4))*time.Second)
		for _, l := range leases {
			w.run(l)
		}
	}
}

// workShared runs the jobs of all cells until the run ends.
func (w worker) workShared() {
	for sequence := int64(1); w.alive.Err() == nil; {
		// The control plane only counts the worker, so a failure does not matter.
		_, _ = w.call(&pb.AssignRequest{
			Session: w.session, Operations: w.operations, Slots: 1, Shared: true,
		})
		resp, err := call[*pb.LeaseResponse](w.client, &pb.LeaseRequest{
			Session: w.session, Operations: w.operations, Slots: 1, Shared: true, Sequence: sequence,
			Wait: durationpb.New(fleetInterval), LeaseDuration: durationpb.New(leaseDuration),
		})
		if err != nil {
			pause(w.alive, time.Second)
			continue
		}

		sequence++
		for _, l := range resp.GetLeases() {
			inCell := w
			inCell.cell = l.GetCell()
			inCell.run(l)
		}
	}
}

func (w worker) assign() (*pb.AssignResponse, error) {
	return call[*pb.AssignResponse](w.client, &pb.AssignRequest{
		Session: w.session, Operations: w.operations, Slots: 1, Cell: w.cell,
	})
}

func (w worker) lease(wait time.Duration) ([]*pb.JobLease, error) {
	resp, err := call[*pb.LeaseResponse](w.client, &pb.LeaseRequest{
		Session: w.session, Worker: w.session, Operations: w.operations, Slots: 1,
		Wait: durationpb.New(wait), LeaseDuration: durationpb.New(leaseDuration),
		Floating: w.floating,
	})
	return resp.GetLeases(), err
}

// run runs one attempt. Long jobs hurry once the steps are over, to keep the run short.
func (w worker) run(l *pb.JobLease) {
	pause(w.alive, jobTimeMin)
	const extendEvery = jobTimeMax / 4
	for ran := time.Duration(0); l.GetLabels()[behaviorLabel] == runsLong &&
		ran < jobTimeMax; ran += extendEvery {
		if w.stepsDone.Load() || !pause(w.alive, extendEvery) {
			break
		}
		resp, _ := call[*pb.ReportResponse](w.client, &pb.ReportRequest{
			Session: w.session, Extensions: []*pb.Extension{{
				JobId: l.GetJobId(), Token: l.GetToken(),
				Checkpoint: w.checkpoint(l), CanYield: true,
				Log: w.model.logOf(l.GetJobId(), l.GetAttempt()),
			}},
		})
		if len(resp.GetYields()) > 0 && l.GetAttempt() == 1 {
			o := &pb.Outcome{JobId: l.GetJobId(), Token: l.GetToken(), Checkpoint: w.checkpoint(l)}
			o.Result = &pb.Outcome_Release{Release: &pb.Release{}}
			w.report(o)
			return
		}
		if len(resp.GetCancels()) > 0 {
			break
		}
	}
	w.addChild(l)

	o := w.outcome(l)
	if wait := w.nextWait(l); wait != nil {
		o.Result = &pb.Outcome_Wait{Wait: wait}
	}
	w.report(o)
}

// checkpoint returns state that carries the tenant's marker, like everything else that it stores.
func (w worker) checkpoint(l *pb.JobLease) *pb.Payload {
	return &pb.Payload{Body: &pb.Payload_Json{Json: `"` + w.model.markerOf(l.GetJobId()) + `"`}}
}

func (w worker) report(o *pb.Outcome) {
	req := &pb.ReportRequest{Session: w.session, Outcomes: []*pb.Outcome{o}}
	for range 3 {
		if _, err := w.call(req); err == nil || !pause(w.alive, time.Second) {
			return
		}
	}
}

// outcome returns the result of an attempt. Results, errors and logs carry the tenant's marker.
func (w worker) outcome(l *pb.JobLease) *pb.Outcome {
	o := &pb.Outcome{JobId: l.GetJobId(), Token: l.GetToken()}
	marker := w.model.markerOf(l.GetJobId())
	switch behavior := l.GetLabels()[behaviorLabel]; {
	case behavior == failsHard, behavior == failsOnce && l.GetAttempt() == 1:
		o.Result = &pb.Outcome_Failure{
			Failure: &pb.Failure{Error: marker, Fatal: behavior == failsHard},
		}
	case behavior == isReleased && l.GetAttempt() == 1:
		o.Result, o.Checkpoint = &pb.Outcome_Release{Release: &pb.Release{}}, w.checkpoint(l)
	default:
		result := &pb.Payload{Body: &pb.Payload_Json{Json: `"` + marker + padding + `"`}}
		o.Result = &pb.Outcome_Success{Success: &pb.Success{Result: result}}
	}
	if o.GetSuccess() == nil || l.GetLabels()[behaviorLabel] == runsLong {
		o.Log = w.model.logOf(l.GetJobId(), l.GetAttempt())
	}
	return o
}

// workerGenerators adds unreliable workers to the steady ones.
func workerGenerators() []*generator {
	transientWorker := func(s *step) worker {
		return worker{
			s.withKey(s.keys.worker), fmt.Sprint("visitor-", s.number), platformOperations, false,
		}
	}
	return []*generator{
		// This worker is lost before its first lease.
		script[*pb.AssignRequest](always, 1, func(s *step) { _, _ = transientWorker(s).assign() }),
		// This worker dies with its lease.
		script[*pb.LeaseRequest](always, 3, func(s *step) {
			_, _ = transientWorker(s).lease(2 * time.Second)
		}),
		// This one reports twice, and possibly after its lease has expired.
		script[*pb.ReportRequest](always, 4, func(s *step) {
			w := transientWorker(s)
			leases, _ := w.lease(2 * time.Second)
			for _, l := range leases {
				for range 2 {
					pause(s.alive, pick(s, 0, time.Second, leaseDuration+time.Second))
					w.addChild(l)
					w.try(&pb.ReportRequest{
						Session: w.session, Outcomes: []*pb.Outcome{w.outcome(l)},
					})
				}
			}
		}),
	}
}
