package trace

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/fairlead/fairlead/cell"
)

// Column maps a field to a file's column that has a different name.
type Column struct {
	What string // such as arrival, tenant or run: see [ParseColumn]
	Name string // of the file's column; empty for none, even if there is one of the usual name
	// Unit of its plain numbers; 0 takes it from the name or the values.
	Unit time.Duration
}

// ParseColumn reads WHAT=NAME, or WHAT=NAME:UNIT for a column of plain numbers: arrival=created_at,
// run=duration:ms. It returns a *cell.FieldError for anything else.
func ParseColumn(field, s string) (Column, error) {
	what, name, ok := strings.Cut(s, "=")
	c := Column{What: strings.TrimSpace(what), Name: strings.TrimSpace(name)}
	if name, suffix, ok := strings.CutLast(c.Name, ":"); ok && name != "" {
		if unit := unitNamed(suffix); unit > 0 {
			c.Name, c.Unit = name, unit
		}
	}

	known := fieldNamed(c.What)
	if !ok || known == nil {
		var all []string
		for _, f := range fields() {
			all = append(all, f.what)
		}
		return c, cell.Invalidf(field,
			"write it as arrival=created_at or run=duration:ms, with one of "+
				strings.Join(all, ", "),
			"%.60q is not a column mapping", s)
	}

	c.What = known.what
	return c, nil
}

// row is a record being parsed.
type row struct {
	Job

	traits     Traits
	in         *reading
	start, end time.Duration // when it began to run and was done
	got        uint8         // which of the fields that a job must have were given
	processors int64
	slots      int64 // that the cell had
}

// The bits of row.got, for fields that every job must have if the file has the column.
const (
	mustArrival uint8 = 1 << iota
	mustTenant
	mustRun
	mustStart
	mustEnd
)

// required maps those fields to their bits.
var required = map[string]uint8{
	"arrival": mustArrival, "tenant": mustTenant, "run": mustRun, "start": mustStart, "end": mustEnd,
}

// processorsMax limits the processors of a job.
const processorsMax = 1 << 31

// field is a job attribute that a column can hold.
type field struct {
	what string // its name for people
	name string // its column in the project's own forms; empty where it has none
	set  func(r *row, c *timeColumn, s string) error
	get  func([]byte, *Job) []byte
}

// called reports whether a word names the field.
func (f *field) called(word string) bool {
	w := folded(word)
	return w != "" && (w == folded(f.what) || w == folded(f.name))
}

// folded normalizes a name by removing case, spaces, hyphens, underscores and brackets.
func folded(name string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// own returns the fields of the project's forms, in the order in which they are written.
func own() []field {
	named := func(names ...string) (out []field) {
		for _, name := range names {
			out = append(out, *fieldNamed(name))
		}
		return out
	}
	// Programs may read released columns by position, so later options stand last.
	released, later := optionFields()[:2], optionFields()[2:]
	return slices.Concat(named("arrival_ms", "tenant", "service_ms", "job", "organization", "class",
		"operation", "cohort", "cost", "actual"), released, named("deadline_ms", "keys"), later)
}

// fieldNamed returns the field that a word names, or nil.
func fieldNamed(word string) *field {
	all := fields()
	if i := slices.IndexFunc(all, func(f field) bool { return f.called(word) }); i >= 0 {
		return &all[i]
	}
	return nil
}

// fields returns all fields.
func fields() []field {
	return slices.Concat(timeFields(), textFields(), numberFields(), optionFields(), []field{
		{what: columnSlots, name: columnSlots, set: func(r *row, _ *timeColumn, s string) (err error) {
			r.slots, err = r.in.marks.whole(s, 0, processorsMax)
			return err
		}},
		{what: "used", name: "used", set: func(r *row, _ *timeColumn, s string) (err error) {
			r.Used, err = r.in.marks.whole(s, 0, cell.BudgetUnitsMax)
			return err
		}},
		{what: "processors", set: func(r *row, _ *timeColumn, s string) (err error) {
			r.processors, err = r.in.marks.whole(s, 0, processorsMax)
			return err
		}},
	})
}

func timeFields() []field {
	return []field{
		{"arrival", "arrival_ms", func(r *row, c *timeColumn, s string) (err error) {
			r.Arrival, err = c.when(&r.in.clock, r.in.marks, s)
			return err
		}, func(b []byte, j *Job) []byte { return appendMilliseconds(b, j.Arrival) }},
		{"run", "service_ms", func(r *row, c *timeColumn, s string) (err error) {
			r.Service, err = c.ran(r.in.marks, s)
			return err
		}, func(b []byte, j *Job) []byte { return appendMilliseconds(b, j.Service) }},
		{"start", "", func(r *row, c *timeColumn, s string) (err error) {
			r.start, err = c.when(&r.in.clock, r.in.marks, s)
			return err
		}, nil},
		{"end", "", func(r *row, c *timeColumn, s string) (err error) {
			r.end, err = c.when(&r.in.clock, r.in.marks, s)
			return err
		}, nil},
		{"deadline", "deadline_ms", func(r *row, c *timeColumn, s string) (err error) {
			r.Deadline, err = c.when(&r.in.clock, r.in.marks, s)
			return err
		}, func(b []byte, j *Job) []byte {
			if j.Deadline == 0 {
				return b
			}
			return appendMilliseconds(b, j.Deadline)
		}},
	}
}

// trimSpaces removes the spaces around a name, including those without width, which text from a web
// page often has. No ID starts or ends with one, so this cannot make two tenants one.
func trimSpaces(name string) string {
	return strings.Trim(name, " \u00a0\u2007\u202f\u200b\u2060\ufeff")
}

func textFields() []field {
	id := func(name string, to func(*row) *string, get func(*Job) string) field {
		return field{name, name, func(r *row, _ *timeColumn, s string) error {
			// Organizations' ids follow the same rule, and cohorts are named after tenants.
			id, err := cell.ParseTenantID(name, trimSpaces(s))
			*to(r) = string(id)
			return err
		}, func(b []byte, j *Job) []byte { return append(b, get(j)...) }}
	}
	return []field{
		id("tenant", func(r *row) *string { return &r.traits.Tenant }, func(j *Job) string { return j.Tenant }),
		id("organization", func(r *row) *string { return &r.traits.Organization },
			func(j *Job) string { return j.Organization }),
		id("cohort", func(r *row) *string { return &r.traits.Cohort }, func(j *Job) string { return j.Cohort }),
		{"class", "class", func(r *row, _ *timeColumn, s string) (err error) {
			r.traits.Class, err = cell.ParseClass("class", strings.ToLower(s))
			return err
		}, func(b []byte, j *Job) []byte { return append(b, j.Class.String()...) }},
		{"operation", "operation", func(r *row, _ *timeColumn, s string) (err error) {
			r.traits.Operation, err = cell.ParseOperation("operation", s)
			return err
		}, func(b []byte, j *Job) []byte { return append(b, j.Operation...) }},
		{"keys", "keys", func(r *row, _ *timeColumn, s string) (err error) {
			r.traits.Keys, err = keys(s)
			return err
		}, func(b []byte, j *Job) []byte { return append(b, formatKeys(j.Keys)...) }},
	}
}

func numberFields() []field {
	cost := func(name string, to func(*Job) *cell.Cost) field {
		return field{name, name, func(r *row, _ *timeColumn, s string) error {
			n, err := r.in.marks.whole(s, 0, int64(cell.CostMax))
			*to(&r.Job) = cell.Cost(n)
			return err
		}, func(b []byte, j *Job) []byte { return unless0(b, int64(*to(j))) }}
	}
	return []field{
		{"job", "job", func(r *row, _ *timeColumn, s string) error {
			n, err := r.in.marks.whole(s, 0, 1<<53)
			r.ID = int(n)
			return err
		}, func(b []byte, j *Job) []byte { return strconv.AppendInt(b, int64(j.ID), 10) }},
		cost("cost", func(j *Job) *cell.Cost { return &j.Cost }),
		cost("actual", func(j *Job) *cell.Cost { return &j.Actual }),
	}
}

func unless0(b []byte, n int64) []byte {
	if n == 0 {
		return b
	}
	return strconv.AppendInt(b, n, 10)
}

// optionFields has a column for each option of cell.Scheduling.
func optionFields() []field {
	var out []field
	for i, o := range new(cell.Scheduling).Options() {
		out = append(out, field{o.Name, o.Name, func(r *row, _ *timeColumn, s string) error {
			return r.setOption(r.traits.Options()[i], s)
		}, func(b []byte, j *Job) []byte { return appendOption(b, j.Options()[i]) }})
	}
	return out
}

func (r *row) setOption(o cell.Option, s string) error {
	if o.Flag == nil {
		n, err := r.in.marks.whole(s, -1<<31, 1<<31-1)
		*o.Number = int32(n)
		return err
	}
	*o.Flag = strings.EqualFold(s, "true") // spreadsheets write TRUE
	if !*o.Flag && !strings.EqualFold(s, "false") {
		return wrong("write true or false", "is %.40q", s)
	}
	return nil
}

func appendOption(b []byte, o cell.Option) []byte {
	if o.Flag != nil {
		return strconv.AppendBool(b, *o.Flag)
	}
	return unless0(b, int64(*o.Number))
}

// isFlag reports whether the field's values are true and false.
func (f *field) isFlag() bool {
	all := new(cell.Scheduling).Options()
	return slices.ContainsFunc(all[:], func(o cell.Option) bool {
		return o.Name == f.what && o.Flag != nil
	})
}

// isText reports whether the field holds text, for which only the empty string means missing.
func (f *field) isText() bool {
	words := []string{"tenant", "organization", "cohort", "class", "operation", "keys"}
	return f.isFlag() || slices.Contains(words, f.what)
}

// missing reports whether a value is a common placeholder for missing data.
func missing(s string) bool {
	switch strings.ToLower(s) {
	case "", "-", "null", `\n`, "none", "nil", "unknown", "n/a", "na", "nan", "nat":
		return true
	}
	return false
}
