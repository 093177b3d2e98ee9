package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestCancelledHoldersAreNamedToThoseWhoMaySeeThem(t *testing.T) {
	operator := application("globex")
	operator.Named = true
	operator.Permissions = append(operator.Permissions, cell.PermissionOperate)
	keyed := &pb.JobSpec{Operation: "op", ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: "k", Max: 1}}}

	for name, c := range map[string]struct {
		job    *pb.JobSpec
		caller cell.Caller
		named  bool
	}{
		"a budget, for the owner":    {naming("db", 7), application("acme"), true},
		"a budget, for an operator":  {naming("db", 7), operator, true},
		"a budget, for its neighbor": {naming("db", 7), application("globex"), false},
		"a concurrency key":          {keyed, application("acme"), true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, nil)
			w.shareReserved()
			hung := w.submit(w.acme, c.job)
			w.pollOnce(platformWorker(), "host-7", "op")

			caller := as(t.Context(), c.caller)
			waiting := &pb.ExplainJobRequest{JobId: w.submit(caller, c.job)}
			if x, _ := w.Jobs().ExplainJob(caller, waiting); strings.Contains(x.GetMessage(), "cancel") {
				t.Errorf("%s, before the cancellation: %s", name, x.GetMessage())
			}
			if _, err := w.Jobs().CancelJob(w.acme, &pb.CancelJobRequest{JobId: hung}); err != nil {
				t.Fatal(err)
			}

			x, err := w.Jobs().ExplainJob(caller, waiting)
			says := func(text string) bool { return strings.Contains(x.GetMessage(), text) }
			if !says("cancelled jobs") || says(hung) != c.named || says("host-7") != c.named {
				t.Errorf("%s: %s (%v)", name, x.GetMessage(), err)
			}
		})
	}
}
