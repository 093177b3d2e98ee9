package statusservice

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/health"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestOneSmallTenantsRetriesAreNoOutage(t *testing.T) {
	const attempts = 12
	for name, c := range map[string]struct {
		jobs, successes int
		outage          bool
	}{
		"one job":          {jobs: 1, successes: 8},
		"nothing succeeds": {jobs: 1, outage: true},
		"a whale":          {jobs: 10, successes: 8, outage: true},
	} {
		sv := survey{service: &Service{}, now: cell.Instant(time.Hour), served: 20}
		log := &sv.service.recent.attempts
		for i := range attempts * c.jobs {
			log.Fail(sv.now, health.Failure{Tenant: "acme", Name: "sync", First: i < c.jobs})
		}
		for range c.successes {
			log.Succeed(sv.now, "globex", "sync")
		}

		failing := log.Of(sv.now, "acme", func(cell.JobID) bool { return true })
		sv.failing = failingJobs{"sync": {
			Counts: failing[0].Counts, steady: failing, unrecovered: true,
			tenants: []*pb.Problem{{Kind: problem.FailingJobs, Severity: problem.Warning}},
		}}
		sv.finishFailures()

		p := sv.found.All()[0]
		critical := p.GetSeverity() == problem.Critical
		if critical != c.outage || p.GetIsolated() == c.outage {
			t.Errorf("%s: got %v, want outage = %v", name, p, c.outage)
		}
	}
}

func TestARestoredReplicaStillCountsWebhooksInOneTotal(t *testing.T) {
	s, now := &Service{recent: newActivityLog()}, cell.Instant(time.Hour)
	s.recent.excused.Fail(now, health.Failure{Tenant: "deleted", Name: "sync"})
	s.restoring(&engine.State{})()

	s.recent.posts.Fail(now, health.Failure{Tenant: "acme", Name: "acme.example"})
	s.recent.posts.Fail(now, health.Failure{Tenant: "globex", Name: "globex.example"})
	if got := s.recent.posts.LastMinute(now, ""); got.Failed != 2 {
		t.Errorf("all webhooks count %+v, want both failures", got)
	}
	if got := s.recent.excused.Of(now, "deleted", func(cell.JobID) bool { return true }); len(got) > 0 {
		t.Errorf("a tenant from before the snapshot still has %+v", got)
	}
}
