package command

import (
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/codec"
)

// PlanChange is the plan part of a command that creates or updates a tenant or an organization.
type PlanChange struct {
	ID *cell.PlanID // nil keeps the plan; empty removes it
	// Override names the settings of a new member that override the plan. An update needs no list,
	// because every value that it sets is an override.
	Override cell.Settings
	// Inherit names the overrides to remove.
	Inherit cell.Settings
}

func planField(w *codec.Wire, num int, p *PlanChange) {
	w.Part(num, func() {
		codec.Optional(w, 1, &p.ID, codec.Text)
		codec.Number(w, 2, &p.Override)
		codec.Number(w, 3, &p.Inherit)
	})
}

func (p PlanChange) audit() string {
	return joinWords(
		ifSet("plan", p.ID, name[cell.PlanID]),
		word("overrides", strings.Join(p.Override.Names(), ",")),
		word("inherit", strings.Join(p.Inherit.Names(), ",")),
	)
}

func checkPlan(id cell.PlanID) error {
	if id == "" {
		return nil
	}
	return cell.CheckID("plan", string(id))
}

// Given returns the settings that c sets.
func (c UpdateTenant) Given() cell.Settings {
	given := c.Terms.Settings()
	for s, set := range [...]bool{
		cell.SettingWeight:                 c.Weight != nil,
		cell.SettingReservationInteractive: c.Reservation[0] != nil,
		cell.SettingReservationBatch:       c.Reservation[1] != nil,
		cell.SettingLimit:                  c.Limit != nil,
		cell.SettingCredit:                 c.Credit != nil,
		cell.SettingRunningMax:             c.RunningMax != nil,
		cell.SettingStarts:                 c.Starts != nil,
		cell.SettingBacklogJobsMax:         c.BacklogJobsMax != nil,
		cell.SettingBacklogBytesMax:        c.BacklogBytesMax != nil,
		cell.SettingQuotas:                 c.Quotas != nil,
		cell.SettingBudgets:                c.Budgets != nil,
		cell.SettingTimeZone:               c.TimeZone != nil,
	} {
		if set {
			given = given.With(cell.Setting(s))
		}
	}
	return given
}

// Given returns the settings that c sets.
func (c UpdateOrganization) Given() cell.Settings {
	return UpdateTenant{Weight: c.Weight, Reservation: c.Reservation, Limit: c.Limit}.Given()
}
