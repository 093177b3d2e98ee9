package world

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestProblemsArePagedAcrossCells(t *testing.T) {
	runScript(t, func(o operator) {
		const goal, operations = "the list of problems is complete", 5
		o.splitTenant(tenantIDs[0])
		var want []string
		for i := range operations {
			for _, tenant := range slices.Sorted(slices.Values(tenantIDs[:initialTenants])) {
				for _, class := range []pb.Class{pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH} {
					job := &pb.JobSpec{Operation: fmt.Sprint("unoffered", i), Class: class}
					operator{o.forTenant(tenant)}.mustCall(&pb.SubmitRequest{Job: job})
					want = append(want, job.GetOperation()+" "+tenant)
				}
			}
		}
		pause(o.alive, 15*time.Second)
		var got []string
		cells := map[string]int{}
		for req := (&pb.ListProblemsRequest{Kind: problem.NoWorker, PageSize: 4}); ; {
			page, _ := o.mustCall(req).(*pb.ListProblemsResponse)
			for _, p := range page.GetProblems() {
				got = append(got, p.GetName()+" "+problem.Subject(p).GetTenant())
				cells[problem.Subject(p).GetCell()]++
			}
			req.PageToken = page.GetNextPageToken()
			if req.GetPageToken() == "" {
				break
			}
		}
		if !slices.Equal(got, want) || len(cells) < 2 {
			o.fail(goal, "%q in %v, want %q", got, cells, want)
		}
		own, _ := operator{o.forTenant(tenantIDs[1])}.mustCall(
			&pb.GetTenantHealthRequest{}).(*pb.GetTenantHealthResponse)
		if h := own.GetHealth(); len(h.GetProblems()) < operations || h.GetOmitted() > 0 {
			o.fail(goal, "a tenant sees %v", h)
		}

		down := cellNames[0]
		o.nodes[down].isolate(true)
		req := &pb.ListProblemsRequest{Kind: problem.NoWorker}
		page, _ := o.mustCall(req).(*pb.ListProblemsResponse)
		if !slices.Equal(page.GetMissingCells(), []string{down}) ||
			len(page.GetProblems()) != len(want)-cells[down] {
			o.fail(goal, "without %s: %v", down, page)
		}
		o.nodes[down].isolate(false)
		o.nodes[controlName].isolate(true)
		_, err := o.call(&pb.ListProblemsRequest{Kind: problem.DeadAgents})
		if connect.CodeOf(err) != connect.CodeUnavailable {
			o.fail(goal, "without the control plane: %v", err)
		}
		o.nodes[controlName].isolate(false)
		o.cancelAllJobs(goal)
	})
}
