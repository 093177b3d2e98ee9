package tenantcmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// planMember is a tenant or an organization.
type planMember interface {
	GetPlan() string
	GetOverrides() map[string]string
	GetInherited() map[string]string
}

// addSettingSources adds a table with the source of each value, if m has a plan.
func addSettingSources(f *output.Fields, m planMember) {
	if m.GetPlan() == "" {
		return
	}

	values := make(map[string]string)
	maps.Copy(values, m.GetInherited())
	maps.Copy(values, m.GetOverrides())
	table := output.NewTable("SETTING", "FROM", "VALUE")
	f.Append(table)

	for _, row := range settingRows(values) {
		from := "plan " + m.GetPlan()
		if m.GetOverrides()[row[0]] != "" {
			from = "override"
		}
		table.Add(row[0], from, row[1])
	}
}

// settingRows returns a name and a value for each setting and each quota.
func settingRows(values map[string]string) (rows [][]string) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		for value := range strings.FieldsSeq(values[name]) {
			rows = append(rows, []string{output.Safe(name), output.Safe(value)})
		}
	}
	return rows
}

// addTerms describes the terms that a tenant has set, or all terms.
func addTerms(desc *output.Fields, terms map[string]int64, all bool) {
	addObjectives(desc, terms, all)
	for _, info := range tenancy.AllTerms() {
		n := terms[info.Name]
		if info.Term.Partial() || n == 0 && !all {
			continue
		}

		value := termText(terms, info)
		if n == 0 {
			value = "default"
		} else if info.Form == tenancy.FormBytes {
			value = output.Bytes(n)
		}

		name := strings.ReplaceAll(info.Name, "_", " ")
		desc.Line(cli.Capitalize(name), value)
	}
}

// termsText formats a tenant's terms for one table column.
func termsText(terms map[string]int64) string {
	var parts []string
	for _, info := range tenancy.AllTerms() {
		if terms[info.Name] != 0 && info.Term != tenancy.TermSubmitRateSeconds {
			parts = append(parts, info.Name+"="+termText(terms, info))
		}
	}
	return strings.Join(parts, ",")
}

// termText formats one of a tenant's terms. A rate limit includes its period.
func termText(terms map[string]int64, info tenancy.TermInfo) string {
	if info.Term != tenancy.TermSubmitRate {
		return info.Format(terms[info.Name])
	}
	period := tenancy.AllTerms()[tenancy.TermSubmitRateSeconds-1]
	return tenancy.SubmitRate{Jobs: terms[info.Name], Seconds: terms[period.Name]}.String()
}

// addObjectives describes the SLOs that a tenant has set, or those of all classes.
func addObjectives(f *output.Fields, named map[string]int64, all bool) {
	changes, _ := tenancy.ParseTerms("terms", named) // ignore terms from a later release
	terms := changes.Onto(tenancy.Terms{})
	var parts []string
	for _, c := range cell.Classes() {
		if o := terms.Objective(c, [2]tenancy.Objective{}); all || o != (tenancy.Objective{}) {
			parts = append(parts, fmt.Sprintf("%v=%v", c, o))
		}
	}
	f.Line("SLO", strings.Join(parts, " "))
}

// addTexts describes the text settings that a tenant has, with the newest setting first.
func addTexts(desc *output.Fields, tenant *pb.Tenant) {
	all := new(tenancy.TenantPolicy).TextSettings()
	for _, t := range slices.Backward(all[:]) {
		desc.Line(cli.Capitalize(strings.ReplaceAll(t.Name, "_", " ")), wire.Text(tenant, t))
	}
}
