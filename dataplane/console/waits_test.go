package console

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The flooding tenant's own waits are among the others in rounds that do not mark it as flooding.
func TestWaitsBesideAFloodAreNotAscribedToOtherTenants(t *testing.T) {
	wait := durationpb.New(51 * time.Second)
	points := []*pb.SlotPoint{{FloodWait: wait, Batch: &pb.WorstWait{Wait: wait}}}

	var s summary
	s.nameFloods(&pb.GetOverviewResponse{Floods: []*pb.Party{{Tenant: "acme"}}},
		&pb.SlotSeries{Step: durationpb.New(time.Second), Points: points})
	if want := "waited at most 51"; !strings.Contains(s.Lead, want) {
		t.Errorf("no %q in %q", want, s.Lead)
	}

	curves := slotSeries{points: points}.curves()
	if got, want := curves[1].name, "other waits, batch"; got != want {
		t.Errorf("got the curve %q, want %q", got, want)
	}
}
