package tenantcmd

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

const commonSettingFlags = "plan default weight reservation running-max submit-rate quota slo"

// The sections of the help for the settings of tenants and plans.
const (
	generalSection = "General flags"
	shareSection   = "Fair share flags"
	rateSection    = "Rate limit and quota flags"
	requestSection = "API request limit flags"
	storageSection = "Storage limit flags"
)

// orderSections fixes the order of the sections, which the table of settings interleaves.
func orderSections(cmd *cobra.Command) {
	titles := []string{generalSection, shareSection, rateSection, requestSection, storageSection}
	for _, title := range titles {
		cli.AddFlags(cmd, title, func() {})
	}
}

// settingSection derives a setting's section from its kind and name, so that a new term or text
// setting needs no change here.
func settingSection(s tenancy.Setting) string {
	_, isTerm := s.Term()
	switch first, _, _ := strings.Cut(s.String(), "_"); {
	case first == "request", first == "calls", first == "decoding":
		return requestSection
	case first == "backlog", first == "retention", isTerm && strings.HasSuffix(s.String(), "_max"):
		return storageSection
	case isTerm, s == tenancy.SettingQuotas, s == tenancy.SettingBudgets:
		return rateSection
	case s < tenancy.SettingQuotas:
		return shareSection
	default:
		return generalSection
	}
}

// settingFlag returns the name of a setting's flag, and the class if one flag covers both classes.
func settingFlag(s tenancy.Setting) (flag, class string) {
	if s == tenancy.SettingQuotas {
		return "quota", ""
	}
	if s == tenancy.SettingLimit {
		return "compute-limit", ""
	}
	flag, class, _ = strings.Cut(strings.ReplaceAll(s.String(), "_", "-"), ".")
	if flag == "objective" {
		flag = "slo"
	}
	return flag, class
}

// settingFlags are the flags of a plan. They have the same syntax as a tenant's flags.
type settingFlags map[string]*repeatedValue

// repeatedValue is a flag that collects all its values.
type repeatedValue []string

func (v *repeatedValue) Type() string   { return "value" }
func (v *repeatedValue) String() string { return strings.Join(*v, " ") }

func (v *repeatedValue) Set(s string) error {
	*v = append(*v, s)
	return nil
}

func addSettingFlags(cmd *cobra.Command) settingFlags {
	f := make(settingFlags)
	for s := range tenancy.AllSettings.Each() {
		if name, _ := settingFlag(s); f[name] == nil {
			f[name] = new(repeatedValue)
			declare := func() { cmd.Flags().Var(f[name], name, s.Help()) }
			cli.AddFlags(cmd, settingSection(s), declare)
		}
	}
	return f
}

// given returns the values of the flags that were given, keyed by setting name.
func (f settingFlags) given() (map[string]string, error) {
	p := tenancy.BasePolicy()
	var given tenancy.Settings
	var errs []error
	for s := range tenancy.AllSettings.Each() {
		name, class := settingFlag(s)
		text, ok := f[name].String(), len(*f[name]) > 0
		if ok && class != "" && text != tenancy.None && text != "0" {
			values, err := byClass("--"+name, strings.Join(*f[name], ","))
			if err != nil {
				return nil, err
			}
			text, ok = values[class]
		}

		if ok {
			given, errs = given.With(s), append(errs, s.Parse("--"+name, text, &p))
		}
	}
	return given.Format(p), errors.Join(append(errs, p.Check())...)
}

// nextClass matches the commas between classes, but not the comma inside an SLO.
var nextClass = regexp.MustCompile(`,(\w+=)`)

func byClass(flag, text string) (map[string]string, error) {
	values := make(map[string]string)
	for pair := range strings.SplitSeq(nextClass.ReplaceAllString(text, "\n$1"), "\n") {
		class, value, _ := strings.Cut(pair, "=")
		if _, twice := values[class]; twice || !slices.Contains(config.ClassNames(), class) {
			return nil, cell.Invalidf(flag,
				"use interactive=VALUE or batch=VALUE, each at most once, or none",
				"is %.60q", text)
		}
		values[class] = value
	}
	return values, nil
}

// memberFlags select the plan of a tenant or an organization.
type memberFlags struct {
	plan    string
	inherit []string
}

func (f *memberFlags) addPlan(cmd *cobra.Command) {
	usage := "`id` of the plan that supplies the settings that are not overridden"
	if cmd.Name() == "update" {
		usage += "; empty for none"
		cmd.Flags().StringSliceVar(&f.inherit, "inherit", nil,
			"remove the overrides of these `settings`, such as weight,limit, or all")
		cli.CompleteFlag(cmd, "inherit", cli.CompleteWords(append(tenancy.AllSettings.Names(), "all")...))
	}
	cmd.Flags().StringVar(&f.plan, "plan", "", usage)
}

// overrides lists the settings whose flags were given, because a create request cannot distinguish
// 0 from unset. SLOs are terms, so they do not have this problem.
func (f *shareFlags) overrides(cmd *cobra.Command) (names []string) {
	for s := range tenancy.AllSettings.Each() {
		flag, class := settingFlag(s)
		reserves := flag == "reservation" && f.reservation.Get(class) != nil
		if cmd.Flags().Changed(flag) && (class == "" || reserves) {
			names = append(names, s.String())
		}
	}
	return names
}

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
