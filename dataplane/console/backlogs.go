package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/tenantpage"
)

// largestBacklogs holds the tenants with the most jobs waiting for a slot. Ranking them visits
// every tenant, so the updates of an open page share the result.
type largestBacklogs struct {
	time    time.Time
	tenants *pb.TenantPage
	err     error
}

func (b *largestBacklogs) refresh(ctx context.Context, v *visit) {
	if v.now.Sub(b.time) < scanRefresh {
		return
	}

	o, err := api(v, rpc.NewIncidentServiceClient).GetOverview(ctx, &pb.GetOverviewRequest{
		Tenants: &pb.TenantQuery{Order: tenantpage.ByBacklog, PageSize: overviewTenants},
	})
	*b = largestBacklogs{time: v.now, tenants: o.GetTenants(), err: err}
}

// stat names the two largest backlogs. It prefers the newer figures of the overview's own table, so
// that the two agree.
func (b *largestBacklogs) stat(o *pb.GetOverviewResponse) stat {
	s := stat{Name: "Largest backlog", Value: link{Text: "–"}, Note: "unknown"}
	if b.err != nil {
		return s
	}

	backlogs := backlogsOf(b.tenants)
	maps.Copy(backlogs, backlogsOf(o.GetTenants()))
	maps.DeleteFunc(backlogs, func(_ string, jobs int64) bool { return jobs == 0 })
	names := slices.SortedFunc(maps.Keys(backlogs), func(x, y string) int {
		return cmp.Or(cmp.Compare(backlogs[y], backlogs[x]), cmp.Compare(x, y))
	})
	if len(names) == 0 {
		s.Value.Text, s.Note = "None", ""
		return s
	}

	s.Value = link{display.Cut(names[0], nameWidth), href("tenant", "tenant", names[0])}
	s.Note = jobs(backlogs[names[0]])
	if len(names) > 1 {
		const secondWidth = 16 // so that the note keeps its last number
		s.Note += "; " + display.Cut(names[1], secondWidth) + " has " + display.Number(backlogs[names[1]])
	}
	if slices.Contains(floodingTenants(o), names[0]) {
		s.Tone = toneWarn
	}
	return s
}

// backlogsOf adds up each tenant's rows, of which a migrating tenant has two.
func backlogsOf(tenants *pb.TenantPage) map[string]int64 {
	backlogs := map[string]int64{}
	for _, row := range tenants.GetRows() {
		backlogs[row.GetTenant()] += row.GetBacklog()
	}
	return backlogs
}
