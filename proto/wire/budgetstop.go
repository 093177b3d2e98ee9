package wire

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// BudgetStops converts the stops of one budget to messages.
func BudgetStops(stops []budget.Stop) (all []*pb.BudgetStop) {
	for _, s := range stops {
		all = append(all, &pb.BudgetStop{
			Reason: pb.BudgetStopReason(s.Reason), Tenant: string(s.Tenant), Key: s.Key,
			NextTime: Time(s.Until),
		})
	}
	return all
}

// ParseBudgetStops is the reverse of [BudgetStops].
func ParseBudgetStops(messages []*pb.BudgetStop) (all []budget.Stop) {
	for _, m := range messages {
		until, _ := ParseTime("next_time", m.GetNextTime()) // an invalid time is shown as unknown
		all = append(all, budget.Stop{
			Reason: budget.StopReason(m.GetReason()), Tenant: cell.TenantID(m.GetTenant()),
			Account: budget.Account{Key: m.GetKey()}, Until: until,
		})
	}
	return all
}
