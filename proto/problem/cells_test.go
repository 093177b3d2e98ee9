package problem

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPausedEvacuationHasNoEstimate(t *testing.T) {
	for kind, want := range map[string]bool{"paused": false, "held": true} {
		text := EvacuationText(&pb.Evacuation{
			TenantsHeld: 1, TenantsLeft: 50, TimeLeft: durationpb.New(10 * time.Second),
			Obstacles: []*pb.EvacuationObstacle{{Tenant: "acme", Kind: kind}},
		})
		if strings.Contains(text, "remaining") != want {
			t.Errorf("with a %s move: %q", kind, text)
		}
	}
}
