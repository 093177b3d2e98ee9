package clustercmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestAdviceForLimitedTenantsFitsOnAScreen(t *testing.T) {
	plan := &pb.PlacementPlan{}
	for i := range 1000 {
		plan.Whales = append(plan.Whales, &pb.Whale{
			Tenant: fmt.Sprint("shop-", i), Signal: "limits", Held: "it is too small for a spare cell",
			Commands: []string{"fairlead tenant get"},
		})
	}
	plan.Whales = append(plan.Whales,
		&pb.Whale{Tenant: "zeta", Signal: "workers", Commands: []string{"fairlead cell create"}})

	var out strings.Builder
	s := &cli.Session{
		App: &cli.App{Now: time.Now}, Out: &output.Printer{Out: &out, Format: output.FormatTable},
	}
	if err := printPlan(s, plan); err != nil {
		t.Fatal(err)
	}

	for text, want := range map[string]int{
		"too small": tableRowsMax, "tenant get": tableRowsMax, "cell create": 1,
	} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q appears %d times, want %d", text, got, want)
		}
	}
}
