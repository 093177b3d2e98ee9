package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
)

const (
	soakParentInterval = time.Second
	soakChildren       = 2
	// soakApprovalMax lets most parents sleep through a fault.
	soakApprovalMax = 2 * soakFaultInterval
)

// parentOperation waits for its children, and then for a wake-up. Neither wait has a timeout.
var parentOperation = client.Operation[string, string]{Name: "parent"}

func runSoakParent(ctx context.Context, job *worker.Job[string]) (string, error) {
	children, err := job.WaitFor(ctx, "children", func(submit func(client.Job) error) error {
		for n := range soakChildren {
			if err := submit(digestOperation.Job(strconv.Itoa(n))); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return "", err
	}

	approval, err := job.Wait("approval")
	return fmt.Sprint(children.Succeeded, approval.Woken), err
}

// produceParents submits parents until the context ends. Half belong to the tenants that move.
func (s *soak) produceParents(ctx context.Context) {
	ticker := time.NewTicker(soakParentInterval)
	defer ticker.Stop()

	for n := 0; ctx.Err() == nil; n++ {
		<-ticker.C
		tenant := soakTenant(rand.IntN(soakTenants))
		if n%2 == 0 {
			tenant = soakTenant(int(s.nextMover.Load()))
		}

		submitted, err := s.jobs.ForTenant(tenant).Submit(s.t.Context(), parentOperation.Job(""))
		if err != nil {
			s.t.Errorf("submitting a parent for %s: %v", tenant, err)
			continue
		}

		s.mu.Lock()
		s.accepted[tenant] += 1 + soakChildren
		s.mu.Unlock()
		s.pending.Go(func() { s.approve(tenant, submitted.ID) })
	}
}

// approve wakes a parent once, at once or much later, and checks that it then finishes.
func (s *soak) approve(tenant, id string) {
	ctx := s.t.Context()
	if rand.IntN(2) == 0 {
		_ = client.Pause(ctx, rand.N(soakApprovalMax)) // the next call reports the test's end
	}

	// If the response was lost, the repeated call may find the job finished.
	_, err := s.jobs.ForTenant(tenant).RunNow(ctx, id)
	if err != nil {
		s.t.Logf("waking %s of %s: %v", id, tenant, err)
	}
	s.checkJob(tenant, id, fmt.Sprint(soakChildren, true))
}
