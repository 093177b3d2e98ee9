package policy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	yaml "go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// entry is an object that is being parsed.
type entry struct {
	Object
	at     string
	policy tenancy.TenantPolicy
	given  tenancy.Settings
	// The sources of the values, as printed by fairlead get.
	overrides, inherited map[string]string
}

// prefix returns the path prefix of the entry's fields.
func (e *entry) prefix() string { return strings.TrimPrefix(e.at+".", ".") }

// kindSpec is a row of the table of kinds.
type kindSpec struct {
	kind string
	// keys returns the keys that parse into r.entry.
	keys func(r *reader) []key
}

func kindSpecs() []kindSpec {
	return []kindSpec{
		{KindPlan, (*reader).planKeys},
		{KindCell, (*reader).cellKeys},
		{KindOrganization, (*reader).organizationKeys},
		{KindTenant, (*reader).tenantKeys},
		{KindBudget, (*reader).budgetKeys},
	}
}

// sections returns the keys of a policy that hold objects.
func (r *reader) sections() []key {
	var keys []key
	for _, spec := range kindSpecs() {
		keys = append(keys, key{spec.kind + "s", func(n *yaml.Node, at string) {
			if document.Resolved(n).Kind == yaml.SequenceNode {
				r.kinds[spec.kind] = true
			}
			r.Each(n, at, func(n *yaml.Node, at string) { r.object(spec, n, at) })
		}})
	}
	return append(keys, r.scheduleSection(), key{FieldDefault, r.defaultPlan})
}

func (r *reader) object(spec kindSpec, n *yaml.Node, at string) {
	if r.keys[spec.kind] == nil { // made once: a file may have 100,000 tenants
		r.keys[spec.kind] = spec.keys(r)
	}
	r.kinds[spec.kind] = true
	r.read(Object{Kind: spec.kind, Fields: map[string]string{}}, n, at, r.keys[spec.kind])
}

// defaultPlan reads the default plan's section. It allows no reservation, because an unlimited
// number of tenants would overcommit the cell.
func (r *reader) defaultPlan(n *yaml.Node, at string) {
	if n := document.Resolved(n); len(n.Content) == 0 && (n.Tag == "!!map" || n.Tag == "!!null") {
		return
	}
	keys := slices.DeleteFunc(r.settings(tenancy.AllSettings), func(k key) bool {
		return strings.HasPrefix(k.Name, "reservation")
	})
	keys = append(keys, r.parent(), r.shuffleShard("groups", &r.entry.policy.Groups))
	plan := Object{Kind: KindPlan, ID: "default", Fields: map[string]string{FieldDefault: "true"}}
	r.read(plan, n, at, keys)
}

func (r *reader) read(o Object, n *yaml.Node, at string, keys []key) {
	o.File, o.Line = r.File, n.Line
	r.entry = entry{Object: o, at: at, policy: tenancy.BasePolicy()}
	if !r.Mapping(n, at, keys...) {
		return
	}

	e := r.entry
	var err error
	if e.ID, err = ParseID(e.Kind, e.ID); err != nil {
		r.faultsOf(n.Line, e.prefix(), err)
	} else if r.named[name{e.Kind, e.ID}] != nil {
		r.Fault(n.Line, e.prefix()+"id", fmt.Sprintf("is %s, which is already used", e.ID),
			"give each "+e.Kind+" once")
	}

	r.sources(&e)
	r.faultsOf(n.Line, e.prefix(), e.policy.Check())
	maps.Copy(e.Fields, e.given.Format(e.policy))
	r.named[name{e.Kind, e.ID}], r.entries = &e, append(r.entries, &e)
}

func (r *reader) planKeys() []key {
	settings := r.settings(tenancy.AllSettings)
	return append([]key{
		r.Text("id", &r.entry.ID), r.field("", FieldDisplayName), r.parent(),
		{FieldDefault, func(n *yaml.Node, at string) {
			var yes bool
			if n.Decode(&yes) != nil {
				r.Fault(n.Line, at, fmt.Sprintf("is %.40q", n.Value), "write true or false")
			}
			r.entry.Fields[FieldDefault] = strconv.FormatBool(yes)
		}},
		r.group("settings", settings...),
	}, settings...)
}

// memberKeys returns the keys of an object that can have a plan.
func (r *reader) memberKeys(of tenancy.Settings) []key {
	settings := r.settings(of)
	return append([]key{
		r.Text("id", &r.entry.ID), r.field("", FieldDisplayName), r.field("", FieldPlan),
		r.apart("overrides", &r.entry.overrides, settings),
		r.apart("inherited", &r.entry.inherited, settings),
	}, settings...)
}

func (r *reader) organizationKeys() []key {
	return append(r.memberKeys(tenancy.OrganizationSettings), r.field("", "tenant_prefix"))
}

func (r *reader) tenantKeys() []key {
	const in = "placement"
	rules := []key{
		r.labels(in, "require"), r.field(in, "apart"), r.field(in, "compute_min"),
		r.field(in, "cell"),
	}
	return append(r.memberKeys(tenancy.AllSettings),
		r.parent(), r.shuffleShard("groups", &r.entry.policy.Groups), r.replaced(in, rules...))
}

func (r *reader) cellKeys() []key {
	const in = "capacity"
	return []key{
		r.Text("id", &r.entry.ID), r.Text("name", &r.entry.ID), r.field("", "kind"),
		r.field("", "replicas"), r.labels("", "labels"), r.field("", "worker_groups"),
		r.field("", "hand"),
		r.replaced(in, r.field(in, "compute"), r.field(in, "jobs"), r.field(in, "bytes")),
	}
}

// field reads a value as text, which the control plane interprets.
func (r *reader) field(in, name string) key {
	return key{name, func(n *yaml.Node, at string) {
		r.entry.Fields[document.Under(in, name)], _ = r.Scalar(n, at)
	}}
}

func (r *reader) parent() key {
	return key{FieldOrganization, func(n *yaml.Node, at string) {
		if text, _ := r.Scalar(n, at); text != "" {
			id, err := cell.ParseOrganizationID(at, text)
			r.faultsOf(n.Line, "", err)
			r.entry.policy.Organization, r.entry.Fields[FieldOrganization] = id, string(id)
		}
	}}
}

func (r *reader) group(name string, keys ...key) key {
	return key{name, func(n *yaml.Node, at string) { r.Mapping(n, at, keys...) }}
}

// replaced reads a group of fields and clears the omitted ones.
func (r *reader) replaced(name string, keys ...key) key {
	return key{name, func(n *yaml.Node, at string) {
		for _, k := range keys {
			r.entry.Fields[document.Under(name, k.Name)] = ""
		}
		r.Mapping(n, at, keys...)
	}}
}

// labels reads a mapping with any keys as lines of key=value.
func (r *reader) labels(in, name string) key {
	return key{name, func(n *yaml.Node, at string) {
		var lines []string
		r.anyKeys(n, at, func(line int, at, label, value string) {
			if !cell.PlainID(label) || strings.Contains(value, "\n") {
				r.Fault(line, at, "is not a label", "write it as residency: eu")
			}
			lines = append(lines, label+"="+value)
		})
		r.entry.Fields[document.Under(in, name)] = strings.Join(lines, "\n")
	}}
}
