package manifest

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
)

// kind is a row of the table of kinds.
type kind struct {
	name string
	ids  func(state.View) []string
	// current returns the fields of an object that exists.
	current func(v state.View, id string) (fields, bool)
	// read returns the fields in the same form as current, and a function that adds the object to a
	// command.
	read func(in *input) (fields, func(*command.Declare))
	// remove is nil for a kind whose objects are never deleted.
	remove func(c *command.Declare, id string)
}

func kinds() [5]kind {
	return [...]kind{
		{policy.KindPlan, planIDs, PlanFields, readPlan, removePlan},
		{policy.KindCell, cellIDs, currentCell, readCell, removeCell},
		{policy.KindOrganization, organizationIDs, currentOrganization, readOrganization, nil},
		{policy.KindTenant, tenantIDs, currentTenant, readTenant, nil},
		{policy.KindBudget, budgetIDs, currentBudget, readBudget, removeBudget},
	}
}

func kindNamed(name string) (kind, bool) {
	for _, k := range kinds() {
		if k.name == name {
			return k, true
		}
	}
	return kind{}, false
}

func idsOf[T any, ID ~string](rows iter.Seq[T], id func(T) ID) (ids []string) {
	for row := range rows {
		ids = append(ids, string(id(row)))
	}
	return ids
}

func planIDs(v state.View) []string {
	return idsOf(v.Plans(""), func(p state.Plan) tenancy.PlanID { return p.ID })
}

// PlanFields returns the manifest fields that describe an existing plan.
func PlanFields(v state.View, id string) (map[string]string, bool) {
	p, ok := v.Plan(tenancy.PlanID(id))
	if !ok {
		return nil, false
	}
	return planFields(p.PlanSpec), true
}

func planFields(p command.PlanSpec) fields {
	f := p.Policy.Custom().Format(p.Policy)
	f[policy.FieldDisplayName] = p.DisplayName
	f[policy.FieldOrganization] = string(p.Policy.Organization)
	if p.Default {
		f[policy.FieldDefault] = "true"
	}
	return f
}

func readPlan(in *input) (fields, func(*command.Declare)) {
	p := command.PlanSpec{
		ID: tenancy.PlanID(in.id), DisplayName: in.kept(policy.FieldDisplayName),
		Default: in.text(policy.FieldDefault) == "true",
	}
	parent := in.text(policy.FieldOrganization)
	p.Policy, _ = in.settings(tenancy.AllSettings)
	p.Policy.Organization = cell.OrganizationID(parent)
	in.note(p.Check())
	if p.Default && p.Policy.Reservation != [2]cell.Rate{} {
		in.note(cell.Invalidf("reservation",
			"leave it out, because any number of tenants can get this plan",
			"is set in the default plan"))
	}
	return planFields(p), func(c *command.Declare) { c.Plans = append(c.Plans, p) }
}

func removePlan(c *command.Declare, id string) {
	c.DeletePlans = append(c.DeletePlans, tenancy.PlanID(id))
}

func memberFields(m command.MemberSpec) fields {
	if m.Plan == "" { // a value that equals the base overrides nothing
		m.Overrides = m.Policy.Custom()
	}
	f := m.Overrides.Format(m.Policy)
	f[policy.FieldDisplayName], f[policy.FieldPlan] = m.DisplayName, string(m.Plan)
	f[policy.FieldOrganization] = string(m.Policy.Organization)
	f["placement.require"], f["placement.apart"] = labelsText(m.Rules.Require), m.Rules.Apart
	f["placement.compute_min"] = numberText(m.Rules.ComputeMin, tenancy.FormCost)
	f["placement.cell"], f[command.FieldTenantPrefix] = string(m.Rules.Cell), m.TenantPrefix
	return f
}

func readMember(in *input, of tenancy.Settings) command.MemberSpec {
	m := command.MemberSpec{
		ID: in.id, DisplayName: in.kept(policy.FieldDisplayName),
		Plan: tenancy.PlanID(in.text(policy.FieldPlan)),
	}
	m.Policy, m.Overrides = in.settings(of)
	return m
}

func organizationIDs(v state.View) []string {
	return idsOf(v.Organizations(""), state.Organization.ID)
}

func currentOrganization(v state.View, id string) (fields, bool) {
	o, ok := v.Organization(cell.OrganizationID(id))
	if !ok {
		return nil, false
	}
	values := o.Policy.Values()
	return memberFields(command.MemberSpec{
		DisplayName: o.DisplayName, Plan: o.Plan, Overrides: o.Overrides(values), Policy: values,
		TenantPrefix: o.TenantPrefix,
	}), true
}

func readOrganization(in *input) (fields, func(*command.Declare)) {
	prefix := in.kept(command.FieldTenantPrefix)
	m := readMember(in, tenancy.OrganizationSettings)
	m.TenantPrefix = prefix
	err := m.Check()
	if err == nil && prefix != "" && prefix != in.before[command.FieldTenantPrefix] {
		_, err = cell.ParseTenantID(command.FieldTenantPrefix, prefix) // or it would match no id
	}

	in.note(err)
	add := func(c *command.Declare) { c.Organizations = append(c.Organizations, m) }
	return memberFields(m), add
}

func tenantIDs(v state.View) []string { return idsOf(v.Tenants(""), state.Tenant.ID) }

func currentTenant(v state.View, id string) (fields, bool) {
	t, ok := v.Tenant(cell.TenantID(id))
	if !ok {
		return nil, false
	}
	return memberFields(command.MemberSpec{
		DisplayName: t.DisplayName, Plan: t.Plan, Overrides: t.Overrides(t.Policy),
		Policy: t.Policy, Rules: t.Rules,
	}), true
}

func readTenant(in *input) (fields, func(*command.Declare)) {
	// An existing tenant without a plan stays so, or a new default would limit old customers.
	_, named := in.fields[policy.FieldPlan]
	if !named && (in.before == nil || in.before[policy.FieldPlan] != "") {
		in.fields[policy.FieldPlan] = in.defaultPlan
	}

	parent := in.text(policy.FieldOrganization)
	rules := placement.Rules{
		Require: in.labels("placement.require"), Apart: in.kept("placement.apart"),
		ComputeMin: cell.Rate(in.number("placement.compute_min", tenancy.FormCost)),
		Cell:       cell.ID(in.kept("placement.cell")),
	}
	m := readMember(in, tenancy.AllSettings)
	m.Policy.Organization, m.Rules = cell.OrganizationID(parent), rules
	if in.before == nil {
		in.note(cell.CheckNewTenantID("id", cell.TenantID(in.id)))
	}

	in.note(m.Check())
	return memberFields(m), func(c *command.Declare) { c.Tenants = append(c.Tenants, m) }
}

func cellIDs(v state.View) []string {
	return idsOf(v.Cells(""), func(c state.Cell) cell.ID { return c.ID })
}

func currentCell(v state.View, id string) (fields, bool) {
	c, ok := v.Cell(cell.ID(id))
	if !ok {
		return nil, false
	}
	return cellFields(command.CreateCell{
		Kind: c.Kind, Replicas: c.Replicas, Labels: c.Labels, Capacity: c.Capacity,
		Groups: c.Groups, Hand: c.Hand,
	}), true
}

func cellFields(c command.CreateCell) fields {
	return fields{
		"kind":             c.Kind.String(),
		"replicas":         numberText(c.Replicas, tenancy.FormCount),
		"labels":           labelsText(c.Labels),
		"capacity.compute": numberText(c.Capacity.Compute, tenancy.FormCost),
		"capacity.jobs":    numberText(c.Capacity.Jobs, tenancy.FormCount),
		"capacity.bytes":   numberText(c.Capacity.Bytes, tenancy.FormBytes),
		"worker_groups":    numberText(c.Groups, tenancy.FormCount),
		"hand":             numberText(c.Hand, tenancy.FormCount),
	}
}

func readCell(in *input) (fields, func(*command.Declare)) {
	count := func(name string) int { return int(in.number(name, tenancy.FormCount)) }
	if _, given := in.fields["replicas"]; !given && in.before == nil {
		in.fields["replicas"] = strconv.Itoa(placement.ReplicasDefault)
	}

	kind, err := placement.ParseKind("kind", cmp.Or(in.kept("kind"), placement.KindPooled.String()))
	c := command.CreateCell{
		Cell: cell.ID(in.id), Kind: kind, Replicas: count("replicas"), Time: in.now,
		Labels: in.labels("labels"), Groups: count("worker_groups"), Hand: count("hand"),
		Capacity: placement.Load{
			Compute: cell.Rate(in.number("capacity.compute", tenancy.FormCost)),
			Jobs:    in.number("capacity.jobs", tenancy.FormCount),
			Bytes:   in.number("capacity.bytes", tenancy.FormBytes),
		},
	}
	in.note(cmp.Or(err, command.Check(c)))

	for _, name := range slices.Sorted(maps.Keys(in.fields)) {
		in.note(fmt.Errorf("%.40q is not a cell field: remove it", name))
	}

	f := cellFields(c)
	if in.before == nil {
		return f, func(d *command.Declare) { d.NewCells = append(d.NewCells, c) }
	}

	for _, name := range []string{"kind", "replicas"} {
		if in.err == nil && f[name] != in.before[name] {
			in.note(cell.Invalidf(name, "create another cell, and evacuate this one",
				"cannot change from %s to %s", in.before[name], f[name]))
		}
	}

	return f, func(d *command.Declare) {
		d.Cells = append(d.Cells, command.UpdateCell{
			Cell: c.Cell, Labels: &c.Labels, Capacity: &c.Capacity, Groups: &c.Groups,
			Hand: &c.Hand, Time: c.Time,
		})
	}
}

func removeCell(c *command.Declare, id string) {
	c.DeleteCells = append(c.DeleteCells, cell.ID(id))
}
