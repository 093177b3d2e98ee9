package problem

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestCensusLeavesAdviceToIncidents(t *testing.T) {
	for reason, advises := range map[cause.Reason]bool{
		cause.Fault: false, cause.NoWorker: false, cause.Move: false,
		cause.TooFewWorkers: false, cause.OperationHangs: false,
		cause.Paused: false, cause.OperationPaused: false,
		cause.OwnVolume: true, cause.StartRate: true,
	} {
		groups := []*pb.TenantGroup{{Reason: reason.String(), Tenants: 3}}
		found := OfCensus(&pb.TenantCensus{Active: 5, Groups: groups}, 1)
		if len(found) != 1 {
			t.Fatalf("%v: got %d problems, want 1", reason, len(found))
		}

		p := found[0]
		if (p.Detail != "") != advises {
			t.Errorf("%v: the advice is %q", reason, p.Detail)
		}
		text := Delay(&pb.DelayAccount{Reason: reason.String()}).Text()
		if !strings.Contains(p.Summary, text) || p.Command != "fairlead explain" {
			t.Errorf("%v: the cause or the command is missing from %v", reason, p)
		}
	}
}
