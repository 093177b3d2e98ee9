package world

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	sdk "github.com/fairlead/fairlead/dataplane/client"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// livenessSceneMax ends a scene whose jobs have not all started, in seconds.
	livenessSceneMax = 180
	// livenessStep is the time between two looks at the waiting jobs.
	livenessStep = 0.5
)

// livenessRig plays a scene, and records what its producers and workers see.
type livenessRig struct {
	*cellsRig
	record *livenessRecord // isolationRig.mu guards it
}

// playLiveness returns the record of a scene. It ends early if a job has waited too long.
func playLiveness(t *testing.T, s *livenessScene) *livenessRecord {
	t.Helper()
	record := newLivenessRecord(s)
	runCells(t, s.layout, func(cells *cellsRig) {
		r := &livenessRig{cells, record}
		r.configure()
		r.tasks.Go(r.submitJobs)
		r.tasks.Go(r.moveTenants)
		for number, w := range s.workers {
			r.tasks.Go(func() { r.work(number, w) })
		}
		r.watch()
	})
	return record
}

func (r *livenessRig) configure() {
	for _, t := range r.record.tenants {
		r.mustCall(&pb.CreateTenantRequest{
			Id: t.id, Weight: &t.weight, Placement: &pb.PlacementRules{Cell: r.in(t.cell)},
			ReservationInteractive: float64(t.reserved[pb.Class_CLASS_INTERACTIVE]),
			ReservationBatch:       float64(t.reserved[pb.Class_CLASS_BATCH]),
		})
	}
	for _, b := range r.record.budgets {
		r.mustCall(&pb.CreateBudgetRequest{
			Id: b.id, Limit: b.limit(), Operations: b.operations, Reservations: b.reserved,
		})
	}
	r.sleepUntil(r.now() + 2)
}

// submitJobs makes one request at a time, so that sequences have the order of the record.
func (r *livenessRig) submitJobs() {
	for left := r.record.jobs; len(left) > 0 && r.sleepUntil(left[0].due); {
		req, first := &pb.SubmitBatchRequest{}, left[0]
		for _, j := range left {
			if j.flow != first.flow || j.due != first.due {
				break
			}
			req.Jobs = append(req.Jobs, j.spec)
		}

		resp, _ := operator{r.forTenant(first.tenant.id)}.mustCall(req).(*pb.SubmitBatchResponse)
		r.mu.Lock()
		for i, result := range resp.GetResults() {
			left[i].id = result.GetJobId()
			if result.GetRejection() != nil {
				r.Errorf("a job was rejected: %v", result)
			}
		}
		r.mu.Unlock()
		left = left[len(req.GetJobs()):]
	}
}

func (r *livenessRig) work(number int, w *sceneWorker) {
	handle := func(_ context.Context, task *sdkworker.Task) (sdk.Payload, error) {
		j := r.record.jobs[must(strconv.Atoi(task.Labels["n"]))]
		r.mu.Lock()
		j.started, j.worker = r.now(), w
		r.mu.Unlock()

		pause(r.alive, inSeconds(j.run))
		return sdk.Payload{}, nil
	}

	if r.sleepUntil(w.begin) {
		err := r.newWorker(r.alive, number, w.workerSpec, handle, -1).Run(r.alive)
		r.fail("no worker stops", "%v", err) // which does nothing once the scene has ended
	}
}

// moveTenants starts the moves. A move that is rejected, as for a target without workers, or that
// is reversed, is no fault: the tenant's jobs must then go on where they are.
func (r *livenessRig) moveTenants() {
	moved := map[*sceneTenant]bool{}
	byTime := func(a, b sceneMove) int { return cmp.Compare(a.at, b.at) }
	for _, m := range slices.SortedFunc(slices.Values(r.record.moves), byTime) {
		if !r.sleepUntil(m.at) {
			return
		}
		if moved[m.tenant] {
			r.try(&pb.ControlMigrationRequest{
				Tenant: m.tenant.id, Action: pb.MigrationAction_MIGRATION_ACTION_REVERSE,
			})
			continue
		}

		moved[m.tenant] = true
		r.mustCall(&pb.UpdateTenantRequest{Id: m.tenant.id, Placement: &pb.PlacementRules{}})
		r.try(&pb.StartMigrationRequest{
			Tenant: m.tenant.id, Target: r.in(m.target),
			Options: &pb.MigrationOptions{CanaryTime: durationpb.New(inSeconds(m.canary))},
		})
		r.tasks.Go(func() { r.follow(m.tenant) })
	}
}

// follow records which cell owns each class of a moving tenant.
func (r *livenessRig) follow(t *sceneTenant) {
	for r.sleepUntil(r.now() + 2) {
		// The call fails if the move was rejected.
		resp, _ := call[*pb.GetMigrationResponse](r.client, &pb.GetMigrationRequest{Tenant: t.id})
		r.mu.Lock()
		for _, l := range resp.GetMigration().GetLanes() {
			if cell := slices.Index(r.cellNames(), l.GetOwner()); cell >= 0 {
				r.record.movedTo[sceneLane{t, l.GetClass()}] = cell
			}
		}
		r.mu.Unlock()
	}
}

// watch looks at the record until the scene ends.
func (r *livenessRig) watch() {
	waits := func(j *sceneJob) bool { return math.IsInf(j.started, 1) }
	for r.now() < livenessSceneMax && r.sleepUntil(r.now()+livenessStep) {
		r.mu.Lock()
		r.record.observe(r.now(), livenessStep)
		worst, done := *r.record.worst(), !slices.ContainsFunc(r.record.jobs, waits)
		r.mu.Unlock()

		if worst.neglected >= neglectMax {
			// The scheduler's own account only helps to find the fault.
			why, _ := call[*pb.ExplainJobResponse](r.forTenant(worst.tenant.id),
				&pb.ExplainJobRequest{JobId: worst.id})
			r.record.failure = fmt.Sprintf(
				"at %.0f s, %v has waited %.0f s beside an idle slot: %s",
				r.now(), &worst, worst.neglected, why.GetMessage())
			return
		}
		if done {
			return
		}
	}
}
