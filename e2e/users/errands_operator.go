package users

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// searchTenants recovers from a bad deploy with the operator's commands for all tenants.
func searchTenants(e *errand) {
	const unrelated = "search-unrelated"
	e.staff(unrelated)
	broken := slices.Concat(e.submitMany(2, client.Job{}, giveUp, succeed),
		e.neighbor("other").submitMany(3, client.Job{}, giveUp, succeed))
	spared := e.submit(client.Job{Operation: unrelated}, giveUp, succeed)
	hopeless, cancelled := e.submit(client.Job{}, giveUp), e.submit(client.Job{Delay: time.Hour})
	cancelled.cancel()

	c := e.dial(e.newKey("", pb.Scope_SCOPE_OPERATE), "")
	operator := rpc.NewCrossTenantServiceClient(c.HTTP, c.URL, c.Options...)
	failed := &pb.JobFilter{Operation: e.name, States: []pb.JobState{pb.JobState_JOB_STATE_FAILED}}
	count := got(operator.CountMatches(e.ctx, &pb.CountMatchesRequest{Filter: failed})).or(e)
	equal(e, "jobs and tenants", [2]int64{count.GetJobs(), count.GetTenants()}, [2]int64{6, 2})

	owners := map[string]string{}
	for request := (&pb.SearchJobsRequest{Filter: failed, PageSize: 2}); ; {
		page := got(operator.SearchJobs(e.ctx, request)).or(e)
		for _, found := range page.GetJobs() {
			owners[found.GetJob().GetId()] += found.GetTenant()
		}

		request.PageToken = page.GetNextPageToken()
		if request.GetPageToken() == "" {
			break
		}
	}
	for _, j := range broken {
		equal(e, "the tenant of a job that was found", owners[j.ID], j.errand.tenant)
	}

	got(operator.StartClusterBulk(e.ctx, &pb.StartClusterBulkRequest{Spec: &pb.BulkSpec{
		Action: pb.BulkAction_BULK_ACTION_RETRY, Filter: &pb.JobFilter{Operation: e.name},
	}})).or(e)
	e.sleep(2 * promptly)
	allSucceed(broken...)
	hopeless.ran(2)
	spared.ran(1)
	cancelled.is(ledger.Cancelled)
}

// accountForWork looks for a tenant's work in the cost report, and for an operator's in the audit
// log.
func accountForWork(e *errand) {
	e.staff()
	j := e.submit(client.Job{}, func(ctx context.Context, task *worker.Task) error {
		return errors.Join(take(2*time.Second)(ctx, task), errFailure)
	}, take(4*time.Second))
	j.ends(ledger.Succeeded)

	operator, key := e.with(&pb.CreateKeyRequest{Scopes: scopes(pb.Scope_SCOPE_OPERATE)})
	c := e.dial(client.Token(key.GetSecret()), "")
	got(operator.Get(e.ctx, j.ID)).or(e)
	e.must(ensure(e.ctx, newAPI(c).tenants.PauseTenant, &pb.PauseTenantRequest{Id: e.tenant}))
	e.sleep(leaseDuration)

	records := 0
	audit := rpc.NewAuditServiceClient(c.HTTP, c.URL, c.Options...)
	for request := (&pb.ListAuditRequest{}); ; {
		page := got(audit.ListAudit(e.ctx, request)).or(e)
		for _, r := range page.GetRecords() {
			if strings.Contains(r.GetActor(), key.GetKey().GetId()) {
				records++
			}
		}

		request.PageToken = page.GetNextPageToken()
		if request.GetPageToken() == "" {
			break
		}
	}
	equal(e, "audit records of a read and a change", records, 2)

	// At this price, a slot costs 1,000 for a second.
	e.until(hour23)
	cfg := e.config(client.Token(key.GetSecret()))
	cfg.Cell = CellA
	c = e.connect(cfg)
	history := rpc.NewHistoryServiceClient(c.HTTP, c.URL, c.Options...)
	request := &pb.GetCostReportRequest{SlotHourMicros: 3_600_000}
	lines := got(history.GetCostReport(e.ctx, request)).or(e).GetLines()
	i := slices.IndexFunc(lines, func(l *pb.CostLine) bool { return l.GetTenant() == e.tenant })
	e.require(i >= 0, "the cost report lacks the tenant")
	between(e, "the direct cost", lines[i].GetDirectMicros(), 3900, 4500)
	between(e, "the cost of retries", lines[i].GetRetriedMicros(), 1900, 2500)
}
