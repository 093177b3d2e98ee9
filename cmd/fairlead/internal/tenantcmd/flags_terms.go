package tenantcmd

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// termFlags has a flag for each tenant term, generated from the table of terms.
type termFlags struct {
	counts [len(tenancy.TermValues{})]int64
	sizes  [len(tenancy.TermValues{})]cli.SizeValue
	texts  [len(tenancy.TermValues{})]string

	objective objectiveFlag
}

// flagTerms returns the terms that have a flag of their own.
func flagTerms() []tenancy.TermInfo {
	all := tenancy.AllTerms()
	return slices.DeleteFunc(all[:], func(t tenancy.TermInfo) bool { return t.Term.Partial() })
}

// termFlag returns the name of a term's flag.
func termFlag(info tenancy.TermInfo) string { return strings.ReplaceAll(info.Name, "_", "-") }

func (f *termFlags) add(cmd *cobra.Command) {
	f.objective.add(cmd)
	for i, info := range flagTerms() {
		name := termFlag(info)
		if info.Term == tenancy.TermSubmitRate {
			cmd.Flags().StringVar(&f.texts[i], name, "", info.Help+", and 0 removes the limit")
			continue
		}
		switch info.Form {
		case tenancy.FormCost, tenancy.FormOverflow, tenancy.FormDeadline, tenancy.FormLimits, tenancy.FormSeconds:
			cmd.Flags().StringVar(&f.texts[i], name, "", info.Help)
		case tenancy.FormBytes:
			cmd.Flags().Var(&f.sizes[i], name, info.Help+", such as 512KiB; 0 uses the server's default")
		case tenancy.FormCount:
			cmd.Flags().Int64Var(&f.counts[i], name, 0, info.Help+"; 0 uses the server's default")
		}
	}
}

// value returns the terms that a flag sets.
func (f *termFlags) value(i int, info tenancy.TermInfo) (tenancy.Terms, error) {
	text := cmp.Or(f.texts[i], cli.Decimal(f.counts[i]+f.sizes[i].Bytes))
	var terms tenancy.Terms
	if info.Term == tenancy.TermSubmitRate {
		rate, err := tenancy.ParseSubmitRate("--"+termFlag(info), text)
		terms.SetSubmitRate(rate)
		return terms, err
	}
	n, err := info.Parse("--"+termFlag(info), text)
	terms.Set(info.Term, n)
	return terms, err
}

// check returns all errors that can be found without a server.
func (f *termFlags) check() error {
	_, err := f.objective.terms()
	errs := []error{err}
	for i, info := range flagTerms() {
		_, err := f.value(i, info)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// given returns the terms whose flags were given, keyed by name, or nil if there are none.
func (f *termFlags) given(cmd *cobra.Command) map[string]int64 {
	terms, _ := f.objective.terms() // check has reported any error
	for i, info := range flagTerms() {
		if !cmd.Flags().Changed(termFlag(info)) {
			continue
		}
		if terms == nil {
			terms = make(map[string]int64)
		}
		set, _ := f.value(i, info)
		terms[info.Name] = 0 // ByName omits a term that is being removed
		maps.Copy(terms, set.ByName())
	}
	return terms
}

// termNames lists the flags of all terms.
func termNames() string {
	names := []string{"--slo"}
	for _, info := range flagTerms() {
		names = append(names, "--"+termFlag(info))
	}
	return strings.Join(names, ", ")
}

// addTerms describes the terms that a tenant has set, or all terms.
func addTerms(desc *output.Fields, terms map[string]int64, all bool) {
	addObjectives(desc, terms, all)
	for _, info := range flagTerms() {
		n := terms[info.Name]
		if n == 0 && !all {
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
