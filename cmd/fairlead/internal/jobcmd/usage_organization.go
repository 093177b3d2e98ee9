package jobcmd

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// usageCallsMax limits the concurrent calls for an organization's tenants.
const usageCallsMax = 8

// showOrganizationUsage prints the sum of the usage of an organization's tenants. It fails if any
// tenant's usage is missing, because the sum would look complete.
func showOrganizationUsage(a *cli.App, cmd *cobra.Command, id string) error {
	if err := cli.CheckTenant("--organization", id); err != nil {
		return err
	}
	s, err := a.Connect(cmd, cli.RoleAdmin)
	if err != nil {
		return err
	}
	got, err := cli.Call(cmd.Context(), s, "get the organization "+id,
		s.Organizations.GetOrganization, &fairleadv1.GetOrganizationRequest{Id: id})
	if err != nil {
		return err
	}
	o := got.GetOrganization()
	sum := &fairleadv1.GetUsageResponse{
		Weight: o.GetWeight(), Limit: o.GetLimit(), Classes: []*fairleadv1.ClassUsage{
			{Class: fairleadv1.Class_CLASS_INTERACTIVE}, {Class: fairleadv1.Class_CLASS_BATCH},
		},
	}
	tenants, err := addTenantUsage(cmd.Context(), a, s, id, sum)
	if err != nil {
		return err
	}
	for i, own := range []float64{o.GetReservationInteractive(), o.GetReservationBatch()} {
		sum.Classes[i].Reservation = max(sum.Classes[i].Reservation, own)
	}
	if !s.Out.Human() {
		return s.Out.Object(id, sum)
	}
	return cmp.Or(s.Out.Describe([]output.Pair{
		{Key: "Organization", Value: output.Safe(id)},
		{Key: "Tenants", Value: cli.Decimal(int64(tenants))},
		{Key: "Weight", Value: cli.WeightText(sum.GetWeight())},
		{Key: "Limit", Value: cli.UnitOf(sum.GetCostUnit()).Rate(sum.GetLimit())},
	}), printClassUsage(s.Out, sum))
}

// addTenantUsage adds the usage of each of an organization's tenants to sum, and counts them.
func addTenantUsage(
	ctx context.Context, a *cli.App, s *cli.Session, id string, sum *fairleadv1.GetUsageResponse,
) (tenants int, err error) {
	progress := a.NewProgress()
	defer progress.End()
	req := &fairleadv1.ListTenantsRequest{Organization: id, PageSize: cli.PageSizeMax}
	for {
		page, err := cli.Call(ctx, s, "list the tenants", s.Tenants.ListTenants, req)
		if err != nil {
			return 0, err
		}
		usages := make([]*fairleadv1.GetUsageResponse, len(page.GetTenants()))
		calls, each := errgroup.WithContext(ctx)
		calls.SetLimit(usageCallsMax)
		for i, t := range page.GetTenants() {
			calls.Go(func() (err error) {
				usages[i], err = cli.Call(cli.ForTenant(each, cell.TenantID(t.GetId())), s,
					"get the usage of "+t.GetId(), s.Usage.GetUsage, &fairleadv1.GetUsageRequest{})
				return err
			})
		}
		if err := calls.Wait(); err != nil {
			return 0, err
		}
		for _, u := range usages {
			addUsage(sum, u)
		}
		tenants += len(usages)
		req.PageToken = page.GetNextPageToken()
		if req.PageToken == "" {
			return tenants, nil
		}
		progress.Updatef("read the usage of %d tenants", tenants)
	}
}

func addUsage(sum, u *fairleadv1.GetUsageResponse) {
	sum.Time, sum.CostUnit, sum.Moving = u.GetTime(), u.GetCostUnit(), sum.Moving || u.GetMoving()
	for _, c := range u.GetClasses() {
		for _, to := range sum.GetClasses() {
			if to.GetClass() != c.GetClass() {
				continue
			}
			to.Reservation += c.GetReservation()
			to.Waiting += c.GetWaiting()
			to.Running += c.GetRunning()
			to.Entitled += c.GetEntitled()
			to.Used += c.GetUsed()
		}
	}
}
