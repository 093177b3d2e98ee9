// Package costline adds up the lines of cost reports, from tenants to organizations and from cells
// to a cluster. Totals are preserved exactly.
package costline

import (
	"cmp"
	"slices"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Merge returns one line for each tenant, organization and plan, the most expensive first, and
// their sum.
func Merge(lines []*pb.CostLine) (merged []*pb.CostLine, sum *pb.CostLine) {
	sum = &pb.CostLine{}
	byName := map[[3]string]*pb.CostLine{}
	for _, l := range lines {
		name := [3]string{l.GetTenant(), l.GetOrganization(), l.GetPlan()}
		if byName[name] == nil {
			byName[name] = &pb.CostLine{Tenant: name[0], Organization: name[1], Plan: name[2]}
			merged = append(merged, byName[name])
		}

		add(byName[name], l)
		add(sum, l)
	}

	slices.SortFunc(merged, func(a, b *pb.CostLine) int {
		return cmp.Or(cmp.Compare(b.TotalMicros, a.TotalMicros),
			cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Organization, b.Organization),
			cmp.Compare(a.Plan, b.Plan))
	})
	return merged, sum
}

func add(to, l *pb.CostLine) {
	to.DirectMicros += l.DirectMicros
	to.RetriedMicros += l.RetriedMicros
	to.ReservedMicros += l.ReservedMicros
	to.SharedMicros += l.SharedMicros
	to.TotalMicros += l.TotalMicros
	to.TotalByUsageMicros += l.TotalByUsageMicros
	to.TotalByReservationMicros += l.TotalByReservationMicros
	to.TotalByEqualMicros += l.TotalByEqualMicros
	to.UsedSlotHours += l.UsedSlotHours
	to.Jobs += l.Jobs
	to.OnTimeJobs += l.OnTimeJobs
	if to.OnTimeJobs > 0 {
		to.PerOnTimeJobMicros = new(float64(to.TotalMicros) / float64(to.OnTimeJobs))
	}
}
