package controlserver

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
	"github.com/fairlead/fairlead/proto/wire"
)

// parser converts request fields to package cell's types, such as units to micro-units. It
// continues after an error and keeps the first one.
type parser struct{ err error }

func (p *parser) keep(err error) { p.err = cmp.Or(p.err, err) }

// tenant parses a tenant id, which must not be empty.
func (p *parser) tenant(field string, to *cell.TenantID, s string) {
	id, err := cell.ParseTenantID(field, s)
	*to = id
	p.keep(err)
}

// organization parses an organization id. Empty means no organization.
func (p *parser) organization(field string, to *cell.OrganizationID, s string) {
	if s == "" {
		*to = ""
		return
	}
	id, err := cell.ParseOrganizationID(field, s)
	*to = id
	p.keep(err)
}

// settingsRequest is a request that creates or updates a tenant.
type settingsRequest interface {
	proto.Message
	GetWeight() float64
	GetReservationInteractive() float64
	GetReservationBatch() float64
	GetLimit() float64
	GetCredit() *pb.Credit
	GetRunningMax() int64
	GetStarts() *pb.StartRate
	GetBacklogJobsMax() int64
	GetBacklogBytesMax() int64
}

// settings parses the settings that are not terms, and returns which of them r has.
func (p *parser) settings(
	r settingsRequest, quotas []string,
) (policy tenancy.TenantPolicy, set tenancy.Settings) {
	m := r.ProtoReflect()
	for s := range tenancy.AllSettings.Each() {
		field := m.Descriptor().Fields().ByTextName(command.FieldName(s))
		if field != nil && m.Has(field) {
			set = set.With(s)
		}
	}

	p.weight(&policy.Weight, r.GetWeight())
	p.rate("reservation_interactive", &policy.Reservation[0], r.GetReservationInteractive())
	p.rate("reservation_batch", &policy.Reservation[1], r.GetReservationBatch())
	p.rate("limit", &policy.Limit, r.GetLimit())
	p.credit(&policy.Credit, r.GetCredit())
	p.starts(&policy.Starts, r.GetStarts())
	policy.RunningMax = r.GetRunningMax()
	policy.BacklogJobsMax, policy.BacklogBytesMax = r.GetBacklogJobsMax(), r.GetBacklogBytesMax()
	policy.Quotas = p.quotas(quotas)

	for _, t := range policy.TextSettings() {
		if set.Has(t.Setting) {
			p.keep(t.Setting.Parse(t.Name, wire.Text(r, t), &policy))
		}
	}

	p.keep(timezone.CheckName("time_zone", string(policy.TimeZone)))
	return policy, set
}

func (p *parser) weight(to *cell.Weight, f float64) {
	w, err := cell.ParseWeight("weight", f)
	*to = w
	p.keep(err)
}

func (p *parser) rate(field string, to *cell.Rate, f float64) {
	r, err := cell.ParseRate(field, f)
	*to = r
	p.keep(err)
}

// rateOf binds [parser.rate] to a field.
func (p *parser) rateOf(field string) func(*cell.Rate, float64) {
	return func(to *cell.Rate, f float64) { p.rate(field, to, f) }
}

// credit parses from. Nil means no credit.
func (p *parser) credit(to *tenancy.Credit, from *pb.Credit) {
	limit, err := cell.ParseCost("credit.max", from.GetMax(), tenancy.CreditMax)
	to.Max = limit
	p.keep(err)
	p.rate("credit.refill", &to.Refill, from.GetRefill())
	p.rate("credit.extra", &to.Extra, from.GetExtra())
}

// starts parses from. Nil means no limit.
func (p *parser) starts(to *tenancy.StartRate, from *pb.StartRate) {
	*to = tenancy.StartRate{Jobs: from.GetJobs(), Per: p.duration("starts.per", from.GetPer())}
}

// rules parses from. Nil allows any cell.
func (p *parser) rules(to *placement.Rules, from *pb.PlacementRules) {
	*to = placement.Rules{
		Require: labelsOf(from.GetRequire()), Apart: from.GetApart(), Cell: cell.ID(from.GetCell()),
	}
	p.rate("placement.compute_min", &to.ComputeMin, from.GetComputeMin())
}

func (p *parser) terms(given map[string]int64) tenancy.TermChanges {
	changes, err := tenancy.ParseTerms("terms", given)
	p.keep(err)
	return changes
}

func (p *parser) quotas(texts []string) tenancy.Quotas {
	quotas, err := tenancy.ParseQuotas("quotas", texts)
	p.keep(err)
	p.keep(timezone.Check("quotas", quotas))
	return quotas
}

// duration converts d. Nil means 0.
func (p *parser) duration(field string, d *durationpb.Duration) time.Duration {
	if d != nil && !d.IsValid() {
		p.keep(cell.Invalidf(field, "give seconds with the suffix s, such as 120s",
			"is not a duration"))
	}
	return d.AsDuration()
}

// optional converts *from with set. It returns nil if from is nil.
func optional[T, F any](from *F, set func(*T, F)) *T {
	if from == nil {
		return nil
	}
	to := new(T)
	set(to, *from)
	return to
}

// newMember parses the plan fields of a request that creates a tenant or an organization. An
// explicit setting overrides the plan even if it has the base value, such as a weight of 1.
func (p *parser) newMember(
	of tenancy.Settings, plan string, overrides []string, weight *float64, given tenancy.Settings,
) command.PlanChange {
	named, err := of.Named("overrides", overrides...)
	p.keep(err)
	if plan == "" {
		return command.PlanChange{}
	}
	if weight != nil {
		given = given.With(tenancy.SettingWeight)
	}
	return command.PlanChange{ID: new(tenancy.PlanID(plan)), Override: named | given}
}

// member parses the plan fields of an update request. given holds the settings that the request
// sets.
func (p *parser) member(
	of tenancy.Settings, plan *string, inherit []string, given tenancy.Settings,
) command.PlanChange {
	named, err := of.Named("inherit", inherit...)
	p.keep(err)
	if both := named & given; both != 0 && named != of {
		p.keep(cell.Invalidf("inherit", "override it or inherit it",
			"has %s, which the request also sets", strings.Join(both.Names(), ", ")))
	}
	return command.PlanChange{ID: (*tenancy.PlanID)(plan), Inherit: named}
}

// tenantPrefix parses a prefix, which needs the same Unicode form as the ids that it must match.
func (p *parser) tenantPrefix(to *string, text string) {
	if text != "" {
		p.tenant(command.FieldTenantPrefix, (*cell.TenantID)(to), text)
	}
}
