package measureview

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestTenantSaysWhatItsFiguresCover(t *testing.T) {
	m := &pb.GetTenantMeasuresResponse{Lanes: []*pb.LaneMeasures{{
		Class:     pb.Class_CLASS_BATCH,
		Objective: &pb.ObjectiveStatus{Ready: 25, OldestWait: durationpb.New(32 * time.Second)},
		Total:     &pb.WorkMeasures{Late: map[string]int64{"migration": 163}},
	}}}

	var text strings.Builder
	if err := Tenant(&output.Printer{Out: &text, Format: output.FormatTable}, m); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		"Late during:  migration 163", "25 at the last sample, the oldest for 32s",
		"up to the last 5 minutes", "restart when the tenant is migrated",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("got %q, want it to contain %q", text.String(), want)
		}
	}
}

func TestSuspendedTimeIsExplained(t *testing.T) {
	for part, explained := range map[string]bool{"suspended": true, "own_jobs": false} {
		m := &pb.GetTenantMeasuresResponse{Lanes: []*pb.LaneMeasures{{
			Total: &pb.WorkMeasures{WaitSeconds: map[string]float64{part: 21}},
		}}}

		var text strings.Builder
		if err := Tenant(&output.Printer{Out: &text, Format: output.FormatTable}, m); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(text.String(), "former cell") != explained {
			t.Errorf("%s: got %q", part, text.String())
		}
	}
}
