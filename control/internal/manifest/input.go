package manifest

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/placement"
)

// input reads an object's fields and collects their errors.
type input struct {
	id     string
	fields fields // those that were not read yet
	before fields // of the existing object; nil for a new one
	now    cell.Instant
	// defaultPlan is the default plan once the manifest is applied; empty for none.
	defaultPlan string
	err         error
}

func (in *input) note(err error) {
	if err != nil {
		in.err = errors.Join(in.err, err)
	}
}

// text returns a field that is cleared when the manifest leaves it out.
func (in *input) text(name string) string {
	text := in.fields[name]
	delete(in.fields, name)
	return text
}

// kept returns a field that keeps its value when the manifest omits it, so that a file about limits
// cannot remove a tenant's residency rule by omission.
func (in *input) kept(name string) string {
	if _, given := in.fields[name]; given {
		return in.text(name)
	}
	return in.before[name]
}

func (in *input) number(name string, form tenancy.Form) int64 {
	n, err := form.Parse(name, cmp.Or(in.kept(name), "0"))
	in.note(err)
	return n
}

func (in *input) labels(name string) (labels []placement.Label) {
	for line := range strings.Lines(in.kept(name)) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		labels = append(labels, placement.Label{Key: key, Value: value})
	}
	slices.SortFunc(labels, func(a, b placement.Label) int { return cmp.Compare(a.Key, b.Key) })
	return labels
}

// settings reads all fields that are left, so it comes last.
func (in *input) settings(of tenancy.Settings) (tenancy.TenantPolicy, tenancy.Settings) {
	p, given, err := of.Parse(in.fields)
	in.note(err)
	return p, given
}

func numberText[N ~int | ~int64](n N, form tenancy.Form) string {
	if n == 0 {
		return ""
	}
	return form.Format(int64(n))
}

func labelsText(labels []placement.Label) string {
	var lines []string
	for _, l := range labels {
		lines = append(lines, l.Key+"="+l.Value)
	}
	return strings.Join(lines, "\n")
}
