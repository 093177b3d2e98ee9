package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The gateway relies on RefusesKey alone, so it must be false for an idempotency key that has a
// job, gets one from the entry in flight, or would be accepted now.
func TestRejectsKeyOnlyWhereTheLeaderWould(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		terms := map[tenancy.Term]int64{tenancy.TermSubmitRate: 1, tenancy.TermSubmitBurst: 2}
		w.storePolicy(policyWith("acme", terms))
		want := func(refused bool, key, when string) {
			t.Helper()
			if w.RefusesKey("acme", key) != refused {
				t.Errorf("key %s %s: want refused %v", key, when, refused)
			}
		}
		want(false, "new", "before any job")
		w.submit(w.acme, &pb.JobSpec{
			Operation: "op", IdempotencyKey: "a", Class: pb.Class_CLASS_BATCH,
		})
		want(false, "new", "with capacity for one job")
		release := w.log.hold()
		go func() { _, _ = w.offer(w.acme, &pb.JobSpec{Operation: "op", IdempotencyKey: "b"}) }()
		synctest.Wait()
		want(false, "b", "in flight")
		release()
		synctest.Wait()
		want(true, "new", "beyond the rate")
		want(false, "a", "of a job in one class")
		want(false, "b", "of a job in the other")
		time.Sleep(time.Second - time.Millisecond)
		want(true, "new", "just before the next job is due")
		time.Sleep(time.Millisecond)
		want(false, "new", "when the next job is due")
		w.fillBacklog(w.acme, 1)
		want(true, "new", "beyond the rate again")
		terms[tenancy.TermOverflow] = tenancy.OverflowSideline
		w.storePolicy(policyWith("acme", terms))
		want(false, "new", "where it would be sidelined")
		if w.RefusesKey("globex", "new") || w.RefusesKey("nobody", "new") {
			t.Error("a tenant without a rate limit was rejected")
		}
	})
}
