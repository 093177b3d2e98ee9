package mover

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func TestTenantWaitsUntilItFits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newFakeLaneService("a"), newFakeLaneService("b")
		a.jobsMax, b.jobsMax = 100, 10
		a.open("large", 1, 20)
		a.open("small", 1, 3)
		c := newFakeControl(a, b)
		c.declare(t, "m1", "large", "a", "b", nil)
		c.declare(t, "m2", "small", "a", "b", nil)
		defer start(t, c.mover(t, nil))()

		time.Sleep(2 * time.Minute)
		c.wantState(t, "m2", migrate.CutOver.String())
		time.Sleep(4 * time.Minute)
		c.wantState(t, "m1", "declared, held: gate: room")

		b.set(func() { b.jobsMax = 100 })
		time.Sleep(2 * time.Minute)
		c.wantState(t, "m1", migrate.CutOver.String())
	})
}

func TestTenantThatOutgrowsItsSourceStillMoves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b := newFakeLaneService("a"), newFakeLaneService("b")
		a.open("acme", 1, 3)
		a.reject = func(method string, _ proto.Message) error {
			if method != "ImportLane" {
				return nil
			}
			return rejection.New(connect.CodeResourceExhausted, &pb.Rejection{Scope: "tenant"})
		}
		c := newFakeControl(a, b)
		c.declare(t, "m1", "acme", "a", "b", func(o *migrate.Options) { o.CanaryTime = time.Minute })
		defer start(t, c.mover(t, nil))()

		for i := range 300 {
			time.Sleep(time.Second)
			for _, class := range []pb.Class{pb.Class_CLASS_BATCH, pb.Class_CLASS_INTERACTIVE} {
				if id := fmt.Sprint("job-", i); b.submit("acme", class, id) == nil {
					_ = b.finish("acme", class, id)
				}
			}
		}
		c.wantState(t, "m1", migrate.CutOver.String())
		if r, _ := c.Record("m1"); !strings.Contains(fmt.Sprint(r.Gates), "has outgrown") {
			t.Errorf("the gates are %v, want a warning about the rollback", r.Gates)
		}
	})
}
