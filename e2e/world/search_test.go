package world

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// searchCellTimeout is below the default, so that a test notices if the setting is ignored.
const searchCellTimeout = 2 * time.Second

func searchGenerators() []*generator {
	id := func(s *step) string { return pick(s, "sweep", "redo") }
	return []*generator{
		script[*pb.SearchJobsRequest](always, 8, searchAll),
		request(always, 1, func(s *step) *pb.CountMatchesRequest {
			return &pb.CountMatchesRequest{Filter: s.filter()}
		}),
		script[*pb.CountReadyJobsRequest](always, 2, func(s *step) {
			s.withKey(s.keys.application).try(&pb.CountReadyJobsRequest{
				OperationPrefixes: []string{plainOperation, plainOperation[:1]},
			})
		}),
		fixed(always, &pb.SearchFailuresRequest{}),
		fixed(schedules, &pb.SearchSchedulesRequest{PageSize: 2}),
		fixed(batches, &pb.SearchBatchesRequest{}),
		fixed(bulk, &pb.SearchBulksRequest{}),
		request(bulk, 5, func(s *step) *pb.StartClusterBulkRequest {
			spec := &pb.BulkSpec{
				Action: pick(s, pb.BulkAction_BULK_ACTION_CANCEL, pb.BulkAction_BULK_ACTION_RETRY,
					pb.BulkAction_BULK_ACTION_RUN_NOW),
				Filter: pick(s, s.filter(), &pb.JobFilter{JobIds: []string{s.jobID(), s.jobID()}}),
				Rate:   pick[int64](s, 0, 1),
			}
			return &pb.StartClusterBulkRequest{Id: id(s), Spec: spec}
		}),
		request(bulk, 2, func(s *step) *pb.GetClusterBulkRequest {
			return &pb.GetClusterBulkRequest{Id: id(s)}
		}),
		request(bulk, 2, func(s *step) *pb.StopClusterBulkRequest {
			return &pb.StopClusterBulkRequest{Id: id(s)}
		}),
		fixed(always, &pb.ScanCellRequest{Kind: pb.ScanKind_SCAN_KIND_JOBS, Limit: 3}),
		request(bulk, 1, func(s *step) *pb.ChangeCellBulkRequest {
			return &pb.ChangeCellBulkRequest{Id: id(s), Stop: true}
		}),
		request(always, 5, func(s *step) *pb.RunJobNowRequest {
			return &pb.RunJobNowRequest{JobId: s.jobID()}
		}),
		request(pauses, 3, func(*step) *pb.PauseOperationRequest {
			return &pb.PauseOperationRequest{Operation: plainOperation}
		}),
		request(pauses, 6, func(*step) *pb.ResumeOperationRequest {
			return &pb.ResumeOperationRequest{Operation: plainOperation}
		}),
		fixed(pauses, &pb.ListOperationPausesRequest{}),
		request(pauses, 1, func(*step) *pb.HoldAllTenantsRequest {
			return &pb.HoldAllTenantsRequest{}
		}),
		request(pauses, 8, func(*step) *pb.ResumeAllTenantsRequest {
			return &pb.ResumeAllTenantsRequest{}
		}),
	}
}

// operationPause is the model of the pause of plainOperation for all tenants.
type operationPause struct {
	confirmed bool      // by every cell
	lifted    time.Time // the last time that the pause may have been lifted
}

func (m *model) confirmOperationPause(resp *pb.PauseOperationResponse, began time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(resp.GetPendingCells()) == 0 && m.pause.lifted.Before(began) && !m.restored &&
		m.lostCell == "" {
		m.pause.confirmed = true
	}
}

// unfinishedIDs returns the jobs that a search must find, or none while a cell may be unknown.
func (m *model) unfinishedIDs() map[string]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	ids := map[string]bool{}
	for id, j := range m.jobs {
		if !j.gone && !j.state.Ended() && j.tenant.deleted == 0 && !m.restored && m.lostCell == "" {
			ids[id.String()] = true
		}
	}
	return ids
}

// searchAll pages through all jobs. It must see none twice, and name a gap if it misses one.
func searchAll(s *step) {
	before := s.model.unfinishedIDs()
	pause(s.alive, 100*time.Millisecond) // the model sees an entry before its cell does
	seen, complete := map[string]bool{}, true
	for req := (&pb.SearchJobsRequest{PageSize: pick[int32](s, 20, 500)}); ; {
		resp, err := call[*pb.SearchJobsResponse](s.quietly(), req)
		complete = complete && err == nil && len(resp.GetGaps()) == 0
		for _, j := range resp.GetJobs() {
			if seen[j.GetJob().GetId()] {
				s.fail("a search shows each job once", "%s of %s",
					j.GetJob().GetId(), j.GetTenant())
			}
			seen[j.GetJob().GetId()] = true
		}
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			break
		}
	}
	for id := range s.model.unfinishedIDs() {
		if complete && before[id] && !seen[id] {
			s.fail("a search without gaps misses nothing", "%s is missing", id)
		}
	}
}

// submitToAll submits delayed jobs of both classes for the initial tenants, and returns each job's
// tenant.
func (o operator) submitToAll() map[string]string {
	owners := map[string]string{}
	for i := range 4 * initialTenants {
		tenant := tenantIDs[i%initialTenants]
		resp, _ := operator{o.forTenant(tenant)}.mustCall(&pb.SubmitRequest{Job: &pb.JobSpec{
			Operation: plainOperation, Class: pb.Class(1 + i%2),
			Delay: durationpb.New(24 * time.Hour),
		}}).(*pb.SubmitResponse)
		owners[resp.GetJobId()] = tenant
	}
	return owners
}

// splitTenant leaves a tenant's classes in two cells until advanceMigrations, and returns the
// target.
func (o operator) splitTenant(tenant string) (target string) {
	resp, _ := o.mustCall(&pb.StartMigrationRequest{
		Tenant:  tenant,
		Options: &pb.MigrationOptions{Manual: true, CanaryTime: durationpb.New(5 * time.Second)},
	}).(*pb.StartMigrationResponse)
	o.retryCall("a class moves", &pb.ControlMigrationRequest{
		Tenant: tenant, Action: pb.MigrationAction_MIGRATION_ACTION_SWITCH,
	})
	pause(o.alive, 15*time.Second)
	return resp.GetMigration().GetTarget()
}

func TestSearchCoversMigratingTenantsAndNamesStoppedCells(t *testing.T) {
	runScript(t, func(o operator) {
		const goal = "a search covers the cluster"
		want := o.submitToAll()
		first, _ := o.mustCall(&pb.SearchJobsRequest{PageSize: 5}).(*pb.SearchJobsResponse)
		target := o.splitTenant(tenantIDs[0])
		rest, _ := o.mustCall(&pb.SearchJobsRequest{
			PageToken: first.GetNextPageToken(),
		}).(*pb.SearchJobsResponse)
		all, got := slices.Concat(first.GetJobs(), rest.GetJobs()), map[string]string{}
		for _, j := range all {
			got[j.GetJob().GetId()] = j.GetTenant()
		}
		if !maps.Equal(got, want) || len(all) != len(want) || len(rest.GetGaps()) > 0 {
			o.fail(goal, "across a migration: %v, want %v; gaps %v", got, want, rest.GetGaps())
		}
		count := func() string {
			resp, _ := o.mustCall(&pb.CountMatchesRequest{}).(*pb.CountMatchesResponse)
			return fmt.Sprint(resp.GetJobs(), resp.GetTenants(), resp.GetGaps())
		}
		if got := count(); got != "12 3 []" {
			o.fail(goal, "with a tenant in two cells, the count is %s", got)
		}
		o.mustCall(&pb.DeleteTenantRequest{Id: tenantIDs[1]})
		pause(o.alive, 2*time.Second)
		if got := count(); got != "8 2 []" {
			o.fail(goal, "after a deletion, the count is %s", got)
		}

		o.nodes[target].isolate(true)
		began := time.Now()
		resp, _ := o.mustCall(&pb.SearchJobsRequest{}).(*pb.SearchJobsResponse)
		g := resp.GetGaps()
		if len(g) != 1 || g[0].GetCell() != target || len(resp.GetJobs()) == 0 ||
			time.Since(began) > searchCellTimeout+time.Second/2 {
			o.fail(goal, "without %s, after %v: %v", target, time.Since(began), resp)
		}
		o.nodes[target].isolate(false)
		o.cancelAllJobs(goal)
	})
}

func TestReadyCountCoversMigratingTenantsAndFailsWithoutACell(t *testing.T) {
	runScript(t, func(o operator) {
		const goal = "a count of ready jobs is complete or fails"
		const jobs = 2 * initialTenants
		for i := range jobs {
			operator{o.forTenant(tenantIDs[i%initialTenants])}.mustCall(&pb.SubmitRequest{
				Job: &pb.JobSpec{Operation: "unoffered.job", Class: pb.Class(1 + i%2)},
			})
		}
		submitted := time.Now()

		// The application's API key has neither operate nor admin.
		autoscaler := o.withKey(o.keys.application).quietly()
		req := &pb.CountReadyJobsRequest{OperationPrefixes: []string{"unoffered."}}
		poll := func() {
			waited := time.Since(submitted)
			resp, err := call[*pb.CountReadyJobsResponse](autoscaler, req)
			if err != nil || resp.GetCounts()[0].GetJobs() != jobs ||
				resp.GetCounts()[0].GetOldestWait().AsDuration() < waited {
				o.fail(goal, "after %v: %v, %v", waited, resp, err)
			}
		}

		switched := make(chan string, 1)
		o.tasks.Go(func() { switched <- o.splitTenant(tenantIDs[0]) })
		for len(switched) == 0 && pause(o.alive, 20*time.Millisecond) {
			poll()
		}

		target := o.nodes[<-switched]
		target.isolate(true)
		resp, err := call[*pb.CountReadyJobsResponse](autoscaler, req)
		if connect.CodeOf(err) != connect.CodeUnavailable {
			o.fail(goal, "without %s: %v, %v", target.peer.Name, resp, err)
		}
		target.isolate(false)
		o.cancelAllJobs(goal)
	})
}

func TestBadDeployIsPausedAndRunAgainForAllTenants(t *testing.T) {
	runScript(t, func(o operator) {
		const goal = "an operation is paused for all tenants"
		jobs := o.submitToAll()
		down := cellNames[0]
		o.nodes[down].crash()
		paused, _ := o.mustCall(&pb.PauseOperationRequest{
			Operation: plainOperation,
		}).(*pb.PauseOperationResponse)
		if fmt.Sprint(paused.GetPendingCells()) != "["+down+"]" {
			o.fail(goal, "with %s down: %v", down, paused)
		}
		o.nodes[controlName].restart()
		o.nodes[down].start()
		pause(o.alive, 15*time.Second)
		late := operator{o.forTenant(tenantIDs[initialTenants])}
		o.mustCall(&pb.CreateTenantRequest{Id: late.tenant})
		o.await(goal, late.probeTenant)
		o.mustCall(&pb.PauseTenantRequest{Id: late.tenant, Operation: plainOperation})
		o.splitTenant(tenantIDs[0])

		start := &pb.StartClusterBulkRequest{
			Id: "redo", Spec: &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_RUN_NOW},
		}
		o.mustCall(start)
		o.mustCall(start)
		other := &pb.StartClusterBulkRequest{
			Id: "redo", Spec: &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_CANCEL},
		}
		if _, err := o.call(other); connect.CodeOf(err) != connect.CodeAlreadyExists {
			o.fail(goal, "the same id with another action: %v", err)
		}
		o.awaitFor(5*time.Minute, goal, func() error {
			resp, err := call[*pb.GetClusterBulkResponse](o.quietly(),
				&pb.GetClusterBulkRequest{Id: "redo"})
			if b := resp.GetBulk(); b.GetBulk().GetState() != pb.BulkState_BULK_STATE_DONE ||
				b.GetBulk().GetChanged() != int64(len(jobs)) || b.GetTenants() != initialTenants {
				return errors.Join(err, o.advanceMigrations(), fmt.Errorf("not done: %v", resp))
			}
			return nil
		})
		pause(o.alive, 10*time.Second)
		o.wantStates(goal, map[engine.JobState]int{engine.Ready: len(jobs) + 2})
		o.mustCall(&pb.ResumeOperationRequest{Operation: plainOperation})
		pause(o.alive, 30*time.Second)
		o.wantStates(goal, map[engine.JobState]int{engine.Ready: 2, engine.Succeeded: len(jobs)})
	})
}

func (o operator) wantStates(goal string, want map[engine.JobState]int) {
	got := map[engine.JobState]int{}
	o.model.mu.Lock()
	for _, j := range o.model.jobs {
		got[j.state]++
	}
	o.model.mu.Unlock()
	if !maps.Equal(got, want) {
		o.fail(goal, "the jobs are %v, want %v", got, want)
	}
}
