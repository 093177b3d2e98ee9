package tenantcmd

import (
	"cmp"
	"errors"
	"maps"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/proto/timezone"
)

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

// settingFlags are the flags for the settings of a tenant, an organization or a plan. The table of
// [tenancy.Setting] reads all of their values.
type settingFlags struct {
	flags    map[string]*repeatedValue // by name
	ofTenant bool                      // see releasedValues

	// The results of parse.
	policy tenancy.TenantPolicy // the base policy with the values of the flags
	given  tenancy.Settings
}

// repeatedValue is a flag that collects all its values.
type repeatedValue struct {
	placeholder string
	texts       []string
}

func (v *repeatedValue) Type() string   { return v.placeholder }
func (v *repeatedValue) String() string { return strings.Join(v.texts, " ") }

func (v *repeatedValue) Set(s string) error {
	v.texts = append(v.texts, s)
	return nil
}

func (f *settingFlags) add(cmd *cobra.Command, of tenancy.Settings) {
	f.flags = make(map[string]*repeatedValue)
	for s := range of.Each() {
		if name, _ := settingFlag(s); f.flags[name] == nil {
			placeholder, help := settingHelp(s)
			f.flags[name] = &repeatedValue{placeholder: placeholder}
			cli.AddFlags(cmd, settingSection(s), func() { cmd.Flags().Var(f.flags[name], name, help) })
		}
	}
}

// parse reads the flags that were given, and returns all errors that can be found without a server.
func (f *settingFlags) parse() error {
	f.policy, f.given = tenancy.BasePolicy(), 0
	var errs []error
	failed := make(map[string]bool) // a flag with a setting for each class is reported once
	for s := range tenancy.AllSettings.Each() {
		name, class := settingFlag(s)
		if f.flags[name] == nil || len(f.flags[name].texts) == 0 || failed[name] {
			continue
		}

		texts, err := settingTexts(s, f.releasedValues(s, f.flags[name].texts))
		errs, failed[name] = append(errs, err), err != nil
		for _, text := range texts {
			errs = append(errs, f.set(s, strings.TrimSpace("--"+name+" "+class), text))
		}
	}

	ranges := f.policy.Check()
	nameFlags(ranges)
	return errors.Join(append(errs, ranges, timezone.Check("--quota", f.policy.Quotas),
		timezone.CheckName("--time-zone", string(f.policy.TimeZone)))...)
}

// set leaves the policy unchanged after an error, so that its check does not report it again.
func (f *settingFlags) set(s tenancy.Setting, field, text string) error {
	p := f.policy
	text, err := roundSetting(s, field, text)
	if err = cmp.Or(err, s.Parse(field, text, &p)); err != nil {
		return err
	}
	f.policy, f.given = p, f.given.With(s)
	return nil
}

// ifGiven returns v for a request, or nil if the setting's flag was not given.
func (f *settingFlags) ifGiven[T any](s tenancy.Setting, v T) *T {
	if !f.given.Has(s) {
		return nil
	}
	return &v
}

// terms returns the given terms for a request, by name. A term of 0 is being removed.
func (f *settingFlags) terms() map[string]int64 {
	terms := make(map[string]int64)
	maps.Copy(terms, f.policy.Terms.ByName())
	for _, t := range tenancy.AllTerms() {
		// A rate without a period is per second already.
		if f.given.Has(t.Term.Setting()) && t.Term != tenancy.TermSubmitRateSeconds {
			terms[t.Name] = f.policy.Terms.Of(t.Term)
		}
	}
	return terms
}

// nameFlags makes the errors of a policy name flags instead of the API's fields.
func nameFlags(err error) {
	switch e := err.(type) { //nolint:errorlint // it visits each of the joined errors
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			nameFlags(part)
		}
	case *cell.FieldError:
		name, part, _ := strings.Cut(e.Field, ".")
		for s := range tenancy.AllSettings.Each() {
			if flag, class := settingFlag(s); name == strings.ReplaceAll(s.String(), ".", "_") {
				e.Field = strings.TrimSpace("--" + flag + " " + class + part)
			}
		}
	}
}
