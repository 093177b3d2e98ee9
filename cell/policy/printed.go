package policy

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	yaml "go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file reads objects as fairlead get prints them, which is the API's JSON. It rewrites their
// keys to those of a policy, so that one reader checks both.

// printed reads an object that has a kind field.
func (r *reader) printed(n *yaml.Node, at string) {
	const remedy = "write kind: plan, cell, organization, tenant, budget or schedule"
	declared := valueOf(n, "kind")
	if declared == nil {
		r.Fault(n.Line, document.Under(at, "kind"), "is missing", remedy)
		return
	}

	// A cell's kind is pooled or dedicated, written as CELL_KIND_POOLED.
	kind, variety, _ := strings.Cut(strings.ToLower(declared.Value), "_kind_")
	if kind == KindSchedule {
		r.schedule(rewritten(n, withoutKind), at)
		return
	}

	i := slices.IndexFunc(kindSpecs(), func(spec kindSpec) bool { return spec.kind == kind })
	if i < 0 {
		r.Fault(declared.Line, document.Under(at, "kind"),
			fmt.Sprintf("is %.40q", declared.Value), remedy)
		return
	}

	r.object(kindSpecs()[i], rewritten(n, func(name string, v *yaml.Node) *yaml.Node {
		switch {
		case name == "kind" && variety != "":
			return scalar(variety, v)
		case name == "kind" || isStatus(kind, name):
			return nil
		case name == "schedules" && kind == KindPlan && valueOf(n, "createTime") != nil:
			return nil // only the ids are printed
		case name == "weight" && v.Value == "1" && printedWithoutPlan(n):
			return nil // a printed default must not override a plan that was added since
		case name == "terms":
			return rewritten(v, termText)
		case name == "placement" || name == "credit" || name == "capacity":
			return rewritten(v, keepValue)
		}
		return v
	}), at)

	// The server omits an empty plan. A copy of that tenant must not get the default plan.
	if kind == KindTenant && valueOf(n, "createTime") != nil && valueOf(n, FieldPlan) == nil {
		r.entry.Fields[FieldPlan] = ""
	}
}

// printedWithoutPlan reports whether the server printed the object, and named no sources of values.
func printedWithoutPlan(n *yaml.Node) bool {
	return valueOf(n, "createTime") != nil &&
		valueOf(n, "overrides") == nil && valueOf(n, "inherited") == nil
}

// isStatus reports whether a printed field is a read-only status field.
func isStatus(kind, name string) bool {
	switch name {
	case "create_time", "update_time":
		return true
	case "cell", "epoch", "pauses", "master_key":
		return kind == KindTenant
	case "cells":
		return kind == KindBudget
	case "tenants", "organizations":
		return kind == KindPlan || kind == KindCell
	case "phase", "voters", "silent_voters", "leader", "load", "last_seen", "generation",
		"workers", "spare", "claimed_by", "abandon_time", "traffic", "used", "used_by", "evacuation",
		"pool_replicas", "pinned_workers", "missing_agents":
		return kind == KindCell
	}
	return false
}

// rewritten returns a copy of a mapping with the keys of a policy and the values that change
// returns; nil drops a key. Anything but a mapping is returned as it is.
func rewritten(n *yaml.Node, change func(name string, v *yaml.Node) *yaml.Node) *yaml.Node {
	if document.Resolved(n).Kind != yaml.MappingNode {
		return n
	}
	out := &yaml.Node{Kind: yaml.MappingNode, Line: n.Line}
	for k, v := range pairs(n) {
		name := strings.Replace(snakeCase(k.Value), "reservation_", "reservation.", 1)
		v = change(name, v)
		if v != nil {
			out.Content = append(out.Content, scalar(name, k), v)
		}
	}
	return out
}

func snakeCase(name string) string {
	var b strings.Builder
	for _, c := range name {
		if 'A' <= c && c <= 'Z' && b.Len() > 0 {
			b.WriteByte('_')
			c += 'a' - 'A'
		}
		b.WriteRune(c)
	}
	return b.String()
}

// termText converts a term's quoted number in the API's JSON to its human-readable form.
func termText(name string, v *yaml.Node) *yaml.Node {
	term, badName := tenancy.ParseTerm("", name)
	n, badNumber := strconv.ParseInt(v.Value, 10, 64)
	if badName != nil || badNumber != nil || v.Tag != "!!str" {
		return v
	}
	return scalar(tenancy.AllTerms()[term-1].Format(n), v)
}

// keepValue is for [rewritten] when only the keys change.
func keepValue(_ string, v *yaml.Node) *yaml.Node { return v }

func scalar(text string, at *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: text, Line: at.Line}
}

// pairs returns the keys and values of a mapping, and nothing for any other node.
func pairs(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	n = document.Resolved(n)
	return func(yield func(k, v *yaml.Node) bool) {
		for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i], n.Content[i+1]) {
				return
			}
		}
	}
}
