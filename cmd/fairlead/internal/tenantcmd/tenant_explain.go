package tenantcmd

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/measureview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The default and maximum sampling periods of tenant explain.
const (
	overDefault = time.Second
	overMax     = time.Minute
)

func tenantExplainCommand(a *cli.App) *cobra.Command {
	over := cli.NewDuration(overDefault)
	cmd := a.AdminCommand(cli.Spec{
		Use: "explain TENANT", Short: "Explain a tenant's share and why its jobs are waiting",
		Long: `Show a tenant's settings, the average number of slots that it held during a short
sample, how far it is ahead of or behind its reservation, and what the next job in each class is
waiting for. If jobs are late, it shows what their longest wait went to.

Machine-readable formats return one sample without waiting. To compute a rate, compare two
samples.

Requires an API key with the operate or admin scope.`,
		Example: "  fairlead tenant explain acme\n" +
			"  fairlead tenant explain acme --over 10s -o wide\n" +
			"  fairlead tenant explain acme -o json",
		Check: func(_ *cobra.Command, args []string) error {
			if over.Value < 0 || over.Value > overMax {
				return failure.Usagef("use a duration such as 10s, or 0 for a single sample",
					"--over is %v, outside 0s to %v", over.Value, overMax)
			}
			return cli.CheckTenant("TENANT", args[0])
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			return explainTenant(ctx, s, s.Arg, over.Value)
		},
	})
	cmd.Flags().Var(over, "over", "how long to sample the tenant's usage, at most 1m")
	return cmd
}

func explainTenant(ctx context.Context, s *cli.Session, id string, over time.Duration) error {
	sample := func() (*pb.ExplainTenantResponse, error) {
		return cli.Call(ctx, s, "explain the tenant "+id, s.Tenants.ExplainTenant,
			&pb.ExplainTenantRequest{Id: id})
	}
	first, err := sample()
	if err != nil {
		return err
	}
	if over == 0 || !s.Out.Human() {
		return s.Out.Result(id, first, describeShare(s.App, first, nil, diagnosis(ctx, s, id)))
	}
	if cause := client.Pause(ctx, over); cause != nil {
		return cause
	}

	second, err := sample()
	if err != nil {
		return err
	}
	return s.Out.Print(describeShare(s.App, second, first, diagnosis(ctx, s, id)))
}

// diagnosis returns the cell's account of a tenant's late jobs, or nil if it has none.
func diagnosis(ctx context.Context, s *cli.Session, id string) *pb.GetTenantMeasuresResponse {
	if !s.Out.Human() {
		return nil
	}

	ctx, cancel := context.WithTimeout(cli.ForTenant(ctx, cell.TenantID(id)), cli.CellTimeout)
	defer cancel()
	m, _ := s.Measures.GetTenantMeasures(ctx, &pb.GetTenantMeasuresRequest{})
	return m
}

// describeShare describes x. before is an earlier sample of the same tenant, or nil.
func describeShare(
	a *cli.App, x, before *pb.ExplainTenantResponse, m *pb.GetTenantMeasuresResponse,
) output.Fields {
	t := x.GetTenant()
	unit := cli.UnitOf(x.GetCostUnit())
	var desc output.Fields
	desc.Line("Tenant", t.GetId())
	desc.Line("Name", t.GetDisplayName())
	desc.Line("Organization", t.GetOrganization())
	desc.Line("Cell", output.Safe(x.GetCell())+", costs in "+unit.Name)
	desc.Line("Weight", cli.WeightText(t.GetWeight()))
	desc.Line("Reservation", unit.Reservation(t.GetReservationInteractive(),
		t.GetReservationBatch()))
	desc.Line("Limit", unit.Rate(t.GetLimit())+exhaustedText(a, x.GetLimitUntil()))
	if o := x.GetOrganization(); o != nil {
		desc.Line("Organization settings", "weight "+cli.WeightText(o.GetWeight())+", reservation "+
			unit.Reservation(o.GetReservationInteractive(), o.GetReservationBatch())+", limit "+
			unit.Rate(o.GetLimit())+
			exhaustedText(a, x.GetOrganizationLimitUntil()))
	}

	addPauses(a, &desc, t.GetPauses())
	if c := t.GetCredit(); c != nil {
		desc.Linef("Credit", "%s left of %s", cli.NumberText(x.GetCreditLeft()), creditText(c))
	}

	running := cli.Decimal(x.GetRunning())
	if most := t.GetRunningMax(); most != 0 {
		running += " (limit " + cli.Decimal(most) + ")"
	}

	desc.Line("Running", running)
	if x.GetSlots() > 0 {
		var held int64
		for _, l := range x.GetLanes() {
			held += l.GetSlotsHeld()
		}
		desc.Line("Slots", cli.Decimal(held)+" of the cell's "+cli.Decimal(x.GetSlots()))
	}

	if s := t.GetStarts(); s != nil {
		next := "the next job can start now"
		if at := x.GetNextStartTime(); at != nil {
			next = "the next job can start at " + a.TimeWithAge(at)
		}
		desc.Line("Start rate max", startsText(s)+"; "+next)
	}

	measureview.AddDiagnosis(&desc, m)
	addLaneShares(a, &desc, x, before)
	for _, l := range x.GetLanes() {
		if l.GetMessage() != "" {
			desc.Textf("The next %s job is waiting: %s", cli.ClassText(l.GetClass()),
				output.Safe(l.GetMessage()))
		}
	}
	return desc
}

// exhaustedText says for how long a limit is exhausted, or returns "" if it is not.
func exhaustedText(a *cli.App, until *timestamppb.Timestamp) string {
	if until == nil || !until.AsTime().After(a.Now()) {
		return ""
	}
	return ", exhausted for the next " + output.Duration(until.AsTime().Sub(a.Now()))
}

func addLaneShares(a *cli.App, desc *output.Fields, x, before *pb.ExplainTenantResponse) {
	unit := cli.UnitOf(x.GetCostUnit())
	table := desc.Table("CLASS", "READY", "RUNNING", "DELAYED", "OLDEST WAIT", "RESERVED", "GETS",
		"AHEAD", "WAITING FOR", "NEXT", "[CHARGED]", "[ROUNDS BEHIND]", "[DEFICIT]", "[ORG AHEAD]",
		"[ORG ROUNDS BEHIND]", "[ORG DEFICIT]")
	for _, l := range x.GetLanes() {
		table.Add(cli.ClassText(l.GetClass()), l.GetReady(), l.GetLeased(), l.GetDelayed(),
			output.ProtoDuration(l.GetOldestWait()),
			unit.Rate(reservationOf(x.GetTenant(), l.GetClass())),
			laneUsageText(x, before, l, unit), cli.AheadText(l.GetReservationAhead()),
			output.Enum(l.GetReason(), "WAIT_REASON_"), a.Age(l.GetNextTime()),
			unit.Text(l.GetChargedCost()), l.GetRoundsBehind(), unit.Text(l.GetDeficit()),
			cli.AheadText(l.GetOrganizationReservationAhead()), l.GetOrganizationRoundsBehind(),
			unit.Text(l.GetOrganizationDeficit()))
	}
}

func reservationOf(t reserver, c pb.Class) float64 {
	if c == pb.Class_CLASS_BATCH {
		return t.GetReservationBatch()
	}
	return t.GetReservationInteractive()
}

// laneUsageText formats a lane's usage between two samples: the average slots held and, if costs
// are not slot time, the charge per second. With only one sample, it shows the slots held now.
func laneUsageText(
	x, before *pb.ExplainTenantResponse, l *pb.LaneStanding, unit cli.CostUnit,
) string {
	elapsed := x.GetTime().AsTime().Sub(before.GetTime().AsTime())
	if before == nil || elapsed <= 0 {
		return display.Plural(l.GetSlotsHeld(), "slot")
	}

	for _, old := range before.GetLanes() {
		if old.GetClass() != l.GetClass() {
			continue
		}

		charged := fmt.Sprintf("%.4g/s",
			float64(l.GetChargedCost()-old.GetChargedCost())/cell.Unit/elapsed.Seconds())
		held := l.GetSlotTime().AsDuration() - old.GetSlotTime().AsDuration()
		if held < 0 { // a new leader restarted the counter
			return display.Plural(l.GetSlotsHeld(), "slot")
		}

		text := cli.NumberText(math.Round(10*held.Seconds()/elapsed.Seconds()) / 10)
		if text == "1" {
			text += " slot"
		} else {
			text += " slots"
		}

		if !unit.Slots() {
			text = charged + " in " + text
		}
		return text
	}
	return output.None
}
