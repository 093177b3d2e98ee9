package tenantcmd

import (
	"context"
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/rehearsal"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/contractview"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// rehearse tests a quote's SLOs in the simulator. It runs in the client to keep the load off the
// servers.
func rehearse(
	ctx context.Context, s *cli.Session, q *pb.QuoteTenantResponse, f *quoteFlags,
) (trials []*pb.QuoteTrial, _ error) {
	if q.GetSlots() < 1 || q.GetSlots() > sim.SlotsMax || q.GetSetup().GetCostUnit() != "" {
		return nil, nil
	}

	progress := s.NewProgress()
	defer progress.End()
	c, err := readLastHour(cli.ForCell(ctx, q.GetCell()), s, progress)
	if err != nil {
		return nil, err
	}

	asked := f.objective.terms()
	c.Slots, c.Tenant = int(q.GetSlots()), quotedPolicy(q.GetTenant(), asked)
	for _, class := range cell.Classes() {
		ppm, _ := tenancy.ObjectiveTerms(class)
		named := f.objective.given.Has(ppm.Setting())
		if !named && f.reservation.Get(class.String()) == nil && len(asked)+len(f.reservation.Amounts) > 0 {
			continue
		}

		progress.Updatef("simulating an hour of %v jobs", class)
		c.Class, c.Load = class, f.load.Amounts[class.String()]
		c.JobTime, c.FloodTime = f.jobTime.Value, f.floodTime.Value
		c.Assume()
		usual, errUsual := c.BesideRecorded()
		flood, errFlood := c.BesideFlood()
		if err := errors.Join(errUsual, errFlood, context.Cause(ctx)); err != nil {
			return nil, err
		}

		trials = append(trials, trialMessage(c, contractview.BesideRecorded, usual))
		if flood.Others > 0 {
			trials = append(trials, trialMessage(c, contractview.BesideFlood, flood))
		}
	}
	return trials, nil
}

// readLastHour returns a cell's state and its last hour of work. Without a flight recorder, the
// work consists of the jobs that the cell holds now.
func readLastHour(ctx context.Context, s *cli.Session, p *cli.Progress) (*rehearsal.Case, error) {
	situations := rpc.NewSituationServiceClient(s.Conn.HTTP, s.Conn.URL, s.Conn.Options...)
	m, err := cli.Call(ctx, s, "read the cell's policies", situations.ReadScene, &pb.ReadSceneRequest{})
	if err != nil {
		return nil, err
	}

	now, err := scene.Decode(m.GetScene())
	if err != nil {
		return nil, err
	}

	from := now.Time.Add(-rehearsal.Period)
	digest := replay.NewDigest(now, from, now.Time)
	req := &pb.ReadRecorderRequest{Since: timestamppb.New(from.Time())}
	pages := cli.CallPages(ctx, s, "read the cell's flight recorder", s.History.ReadRecorder, req)
	for page, err := range pages {
		if err != nil {
			return nil, err
		}

		for _, stored := range page.GetBlocks() {
			b, err := flight.Parse(stored)
			if err == nil {
				err = digest.Add(b)
			}
			if err != nil {
				return nil, err
			}
			p.Updatef("read the cell's work up to %s", cli.UTCText(b.To.At.Time()))
		}
	}
	return &rehearsal.Case{Scene: now, Work: digest.Finish()}, nil
}

// quotedPolicy converts a tenant to the scheduler's policy, with some terms replaced.
func quotedPolicy(t *pb.Tenant, terms map[string]int64) tenancy.TenantPolicy {
	rate := func(units float64) cell.Rate { return cell.Rate(math.Round(units * cell.Unit)) }
	weight, _ := cell.ParseWeight("", t.GetWeight()) // the server has validated all of these
	own, _ := tenancy.ParseTerms("", t.GetTerms())
	changes, _ := tenancy.ParseTerms("", terms)
	credit, starts := t.GetCredit(), t.GetStarts()
	return tenancy.TenantPolicy{
		Tenant: cell.TenantID(t.GetId()), Organization: cell.OrganizationID(t.GetOrganization()),
		Weight: weight, Limit: rate(t.GetLimit()), RunningMax: t.GetRunningMax(), Epoch: 1,
		Reservation: [2]cell.Rate{rate(t.GetReservationInteractive()), rate(t.GetReservationBatch())},
		Starts:      tenancy.StartRate{Jobs: starts.GetJobs(), Per: starts.GetPer().AsDuration()},
		Terms:       changes.Onto(own.Onto(tenancy.Terms{})),
		Credit: tenancy.Credit{
			Max: cell.Cost(rate(credit.GetMax())), Refill: rate(credit.GetRefill()),
			Extra: rate(credit.GetExtra()),
		},
	}
}

func trialMessage(c *rehearsal.Case, beside string, o rehearsal.Outcome) *pb.QuoteTrial {
	assumed := fmt.Sprintf("For %s, jobs of %s arrive at random and keep %s of %d slots busy.",
		display.Duration(o.Period), display.Duration(c.JobTime), cli.RoundedText(c.Load), c.Slots)
	if beside == contractview.BesideFlood {
		assumed += " Other tenants' jobs run for up to " + display.Duration(c.FloodTime) + "."
	} else if o.Others == 0 {
		assumed += " The cell has recorded no other work."
	}
	return &pb.QuoteTrial{
		Class: pb.Class(c.Class), Beside: beside, Objective: c.Objective().String(), Kept: o.Kept,
		Jobs: o.Jobs, Late: o.Late, LongestWait: durationpb.New(o.Longest), Harmed: o.Affected,
		Assumed: assumed,
	}
}
