package trace

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
)

// reading is the parser state for a trace with named columns.
type reading struct {
	t         *Trace
	columns   []Column // mappings from the user and from a recognized export
	clock     clock
	marks     marks
	sources   map[string]*source // by the column's name
	order     []*source          // those that are read, as they come
	unread    []string
	catalogue Catalogue

	must                    uint8 // required fields; see row.got
	steps, unended, instant int
	least                   time.Duration // the value that replaces a run time of 0
	processors              bool

	// Of the jobs that say how many slots the cell had: their service, and the time it took there.
	service, busy float64
}

// source is a column of the file.
type source struct {
	field // without a set where the column is not read
	time  timeColumn
	given bool  // mapped by the user or a recognized export
	text  bool  // see field.isText
	must  uint8 // see required
}

func newReading(t *Trace, o Options) *reading {
	return &reading{
		t: t, columns: slices.Clone(o.Columns), marks: marks{decimal: o.Decimal}, sources: map[string]*source{},
	}
}

// source returns a column's source. Its field comes from the user's mapping, or else from its name.
func (rd *reading) source(name string) *source {
	if s := rd.sources[name]; s != nil {
		return s
	}

	s := &source{time: timeColumn{name: name, unit: unitOf(name)}}
	rd.sources[name] = s
	if i := slices.IndexFunc(rd.columns, func(c Column) bool {
		return c.Name != "" &&
			folded(c.Name) == folded(name)
	}); i >= 0 {
		s.field, s.given = *fieldNamed(rd.columns[i].What), true
		if unit := rd.columns[i].Unit; unit > 0 {
			s.time.unit, s.time.said = unit, true
		}
	} else if f := fieldNamed(name); f != nil && f.name != "" && folded(name) == folded(f.name) &&
		rd.readsByName(f.what) {
		s.field = *f
		s.time.unit = cmp.Or(s.time.unit, time.Millisecond)
	}

	s.time.what, s.text, s.must = s.what, s.isText(), required[s.what]
	switch {
	case s.set != nil:
		rd.order = append(rd.order, s)
		rd.must |= s.must
	case folded(name) != "":
		rd.unread = append(rd.unread, name)
	}
	return s
}

// readsByName reports whether a field is read from an unmapped column of its usual name. In another
// system's trace, a name such as priority means something else, so only required fields are.
func (rd *reading) readsByName(what string) bool {
	switch {
	case rd.told(what):
		return false
	case what == "run":
		return !rd.maps("start") || !rd.maps("end")
	default:
		return required[what] != 0 || !rd.mapped()
	}
}

// mapped reports whether the trace has a mapping. Hiding a column is none, and neither is stating
// the unit of one of Fairlead's own.
func (rd *reading) mapped() bool {
	return slices.ContainsFunc(rd.columns, func(c Column) bool {
		return c.Name != "" && (c.Unit == 0 || folded(c.Name) != folded(fieldNamed(c.What).name))
	})
}

// maps reports whether a field is mapped to a column.
func (rd *reading) maps(what string) bool {
	return slices.ContainsFunc(rd.columns, func(c Column) bool {
		return c.What == what && c.Name != ""
	})
}

// told reports whether a field has an explicit mapping, even to no column.
func (rd *reading) told(what string) bool {
	return slices.ContainsFunc(rd.columns, func(c Column) bool { return c.What == what })
}

// reads reports whether a column with a field was found.
func (rd *reading) reads(what string) bool {
	return slices.ContainsFunc(rd.order, func(s *source) bool { return s.what == what })
}

// lacking returns the required fields that have no column.
func (rd *reading) lacking() []string {
	var out []string
	for _, what := range []string{"arrival", "tenant", "run"} {
		if !rd.reads(what) && (what != "run" || !rd.reads("start") || !rd.reads("end")) {
			out = append(out, what)
		}
	}
	return out
}

// blank returns a record with the defaults.
func (rd *reading) blank(id int) row {
	return row{in: rd, ID: id, traits: Traits{Class: cell.ClassBatch, Operation: "work"}}
}

// set reads a value of a column. Values that say that there is none are the same as an absent
// column.
func (r *row) set(s *source, text string) error {
	switch {
	case s.set == nil:
		return nil
	case s.what == "arrival", s.what == "tenant": // which must be there
	case text == "", !s.text && missing(text):
		return nil
	}

	r.got |= s.must
	if s.text && !utf8.ValidString(text) {
		return wrong("save the file as UTF-8, which spreadsheets call CSV UTF-8",
			"%.40q is not UTF-8", text)
	}

	err := s.set(r, &s.time, text)
	if err != nil && s.must == 0 && !s.given { // the column's name may match by accident
		fieldError := placed(err)
		fieldError.Remedy += "; --column " + s.what + "= ignores it"
		return &fieldError
	}
	return err
}

// add completes a record and appends it to the trace, or counts it as skipped.
func (rd *reading) add(r *row) error {
	switch {
	case r.got&(mustArrival|mustTenant) != mustArrival|mustTenant:
		return wrong("give the job's arrival time and tenant", "has no arrival or no tenant")
	case r.got != rd.must:
		rd.unended++
		return nil
	}

	if rd.must&mustRun == 0 {
		if r.end < r.start {
			return wrong("check which columns these are", "ends before it begins")
		}
		r.Service = r.end - r.start
	}

	if r.Service == 0 {
		rd.instant++
		r.Service = rd.runLeast()
	}

	if r.Deadline > 0 && r.Deadline <= r.Arrival {
		return wrong("give a time after the arrival, or none", "has a deadline before its arrival")
	}
	if rd.processors {
		r.byProcessors()
	}

	if r.slots > 0 {
		rd.service += float64(r.Service)
		rd.busy += float64(r.Service) / float64(r.slots)
	}

	r.traits.Cohort = cmp.Or(r.traits.Cohort, r.traits.Tenant)
	r.Traits = rd.catalogue.Traits(r.traits)
	return rd.t.add(r.Job)
}

// runLeast returns the value that replaces a run time of 0: its column's resolution.
func (rd *reading) runLeast() time.Duration {
	rd.least = cmp.Or(rd.least, time.Millisecond)
	for _, s := range rd.order {
		if s.what == "run" && s.time.least > 0 {
			rd.least = s.time.least
		}
	}
	return rd.least
}

// byProcessors makes a record a job of a machine for batch work, see the package's comment on the
// Standard Workload Format.
func (r *row) byProcessors() {
	r.processors = max(1, r.processors)
	if r.processors == 1 {
		r.traits.Class = cell.ClassInteractive
	}
	hours := r.Service.Hours() * float64(r.processors)
	r.Actual = cell.Cost(min(math.Round(hours*cell.Unit), float64(cell.CostMax)))
}

// finish makes timestamps relative to the first job, and notes the assumptions and omissions.
func (rd *reading) finish() {
	t := rd.t
	if !rd.clock.base.IsZero() {
		t.fromFirst()
	}
	if rd.busy > 0 {
		t.CellSlots = int(math.Round(rd.service / rd.busy))
	}

	var how []string
	for _, s := range rd.order {
		if text := rd.howRead(s); text != "" {
			how = append(how, text)
		}
	}

	if len(how) > 0 {
		t.note("%s", strings.Join(how, "; "))
	}
	if rd.clock.zoned == "without" {
		t.note("times without a zone are read as UTC; only their differences matter")
	}

	if rd.processors {
		t.Unit = UnitProcessorHours
		t.note("%s", noteProcessors)
		t.note("%s", noteSlot)
	}

	if rd.instant > 0 {
		t.note("jobs that ran for 0 %s, counted as 1: %d", unitName(rd.least), rd.instant)
	}
	if rd.steps > 0 {
		t.note("job steps skipped: %d", rd.steps)
	}
	if rd.unended > 0 {
		t.note("unfinished jobs skipped: %d", rd.unended)
	}
	if len(rd.unread) > 0 {
		t.note("ignored columns: %s", strings.Join(rd.unread, ", "))
	}
}

// fromFirst lets times count from the first job.
func (t *Trace) fromFirst() {
	first := time.Duration(math.MaxInt64)
	for i := range t.Jobs {
		first = min(first, t.Jobs[i].Arrival)
	}
	for i := range t.Jobs {
		t.Jobs[i].Arrival -= first
		if t.Jobs[i].Deadline > 0 {
			t.Jobs[i].Deadline -= first
		}
	}
}

// howRead says how a column was read, where its name alone does not.
func (rd *reading) howRead(s *source) string {
	text := s.what + " is " + s.time.name
	switch {
	case s.time.counted && s.time.epoch:
		return text + ", in " + unitName(s.time.unit) + " since 1970"
	case s.given && s.time.unit > 0 && (s.time.counted || s.what == "run"):
		return text + ", in " + unitName(s.time.unit)
	case s.given:
		return text
	}
	return ""
}
