package bulkservice

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// filter selects the jobs to list, count or change.
type filter struct {
	states       []engine.JobState // any if empty
	class        cell.Class        // 0 for both
	operation    cell.Operation    // any if empty
	labels       []engine.Label
	older, newer time.Duration // limits on the job's age at the time at; 0 for none
	at           cell.Instant

	submitted, ended period
	errorText        []byte // in lower case
	lower            []byte // a buffer for containsText
	errorGroup       string

	ids    map[cell.JobID]bool // nil for any
	idPart *cell.IDPart        // nil for any
	key    string              // the idempotency key; empty for any

	exceptWebhooks bool
	stranded       *engine.Stranded // nil unless only stranded jobs match
}

// byName reports whether the filter selects jobs by id or by idempotency key.
func (f *filter) byName() bool { return f.ids != nil || f.idPart != nil || f.key != "" }

// NamesWebhooks reports whether the webhook deliveries that a filter matches are selected on
// purpose. A bulk cancellation leaves out any others.
func NamesWebhooks(m *pb.JobFilter) bool {
	return m.GetOperation() == string(engine.CallbackOperation) || len(m.GetJobIds()) > 0 ||
		m.GetIdPart() != "" || m.GetErrorGroup() != "" || m.GetLabels()[engine.LabelAbout] != ""
}

func (f *filter) matchesName(j *engine.Job) bool {
	return (f.ids == nil || f.ids[j.ID]) && (f.idPart == nil || f.idPart.Matches(j.ID)) &&
		(f.key == "" || f.key == j.Spec.Key)
}

// period is a half-open time range. A bound of 0 is unlimited.
type period struct{ after, before cell.Instant }

// has reports whether a time is in the period. The time 0 means never, and is only in the unlimited
// period.
func (p period) has(at cell.Instant) bool {
	return p == period{} || (at != 0 && at >= p.after && (p.before == 0 || at < p.before))
}

func (f *filter) matches(state *engine.State, j *engine.Job) bool {
	age := f.at.Sub(j.Created)
	return (len(f.states) == 0 || slices.Contains(f.states, j.State)) && f.matchesName(j) &&
		(f.class == 0 || f.class == j.Lane.ID.Class) &&
		(f.operation == "" || f.operation == j.Spec.Operation) && (f.older == 0 || age > f.older) &&
		(f.newer == 0 || age < f.newer) &&
		f.submitted.has(j.Created) && (f.ended == period{} || f.ended.has(j.Finished)) &&
		(!f.exceptWebhooks || !j.IsPost()) && f.matchesLabels(j) && f.matchesError(j) &&
		(f.stranded == nil || f.stranded.Select(state, j)) // last, because it remembers the job
}

func (f *filter) matchesError(j *engine.Job) bool {
	if len(f.errorText) > 0 && !f.containsText(j.Error) {
		return false
	}
	if f.errorGroup == "" {
		return true
	}
	pattern := failurePattern(j)
	return pattern != "" && failureGroupID(j.Spec.Operation, pattern) == f.errorGroup
}

// containsText reports whether text contains errorText, ignoring case. It does not allocate for
// ASCII, because a search may read a million errors.
func (f *filter) containsText(text string) bool {
	f.lower = append(f.lower[:0], text...)
	for i, c := range f.lower {
		if c >= utf8.RuneSelf {
			return strings.Contains(strings.ToLower(text), string(f.errorText))
		}
		if 'A' <= c && c <= 'Z' {
			f.lower[i] += 'a' - 'A'
		}
	}
	return bytes.Contains(f.lower, f.errorText)
}

// steps returns the cost of matching a job, in list steps. Reading its error takes much longer than
// everything else.
func (f *filter) steps(j *engine.Job) int {
	const bytesPerStep = 64
	n := 1
	if len(f.errorText) > 0 {
		n += len(j.Error) / bytesPerStep
	}
	if f.errorGroup != "" {
		n += patternSteps(j)
	}
	if f.stranded != nil && j.Spec.Links != nil {
		n += len(j.Spec.Links.After)
	}
	return n
}

// byStateAlone reports whether, within a lane, a job's state alone decides whether it matches.
func (f *filter) byStateAlone() bool {
	return len(f.states) > 0 && f.operation == "" && len(f.labels) == 0 &&
		f.older == 0 && f.newer == 0 && f.submitted == period{} && f.ended == period{} &&
		len(f.errorText) == 0 && f.errorGroup == "" && !f.byName() && f.stranded == nil
}

// taskID returns the value of the indexed label, if the index has every job that can match.
func (f *filter) taskID() (id string, indexed bool) {
	if len(f.states) == 0 || slices.ContainsFunc(f.states, engine.JobState.Ended) {
		return "", false
	}
	for _, l := range f.labels {
		if l.Name == engine.LabelTaskID {
			return l.Value, true
		}
	}
	return "", false
}

func (f *filter) matchesLabels(j *engine.Job) bool {
	for _, l := range f.labels {
		if !j.Spec.Content.HasLabel(l) {
			return false
		}
	}
	return true
}

// mayMatchTenant reports whether any of the tenant's jobs may match, judging by the counts per
// state.
func (f *filter) mayMatchTenant(t *engine.Tenant) bool {
	if t == nil {
		return false
	}
	for _, c := range cell.Classes() {
		if (f.class == 0 || f.class == c) && f.mayMatchLane(t.Lane(c)) {
			return true
		}
	}
	return false
}

func (f *filter) mayMatchLane(l *engine.Lane) bool {
	return len(f.states) == 0 ||
		slices.ContainsFunc(f.states, func(st engine.JobState) bool { return l.Count(st) > 0 })
}

// filterMessage is a message with the fields of a filter.
type filterMessage interface {
	GetStates() []pb.JobState
	GetOperation() string
	GetClass() pb.Class
	GetLabels() map[string]string
	GetOlderThan() *durationpb.Duration
	GetNewerThan() *durationpb.Duration
	GetErrorContains() string
	GetErrorGroup() string
	GetSubmittedAfter() *timestamppb.Timestamp
	GetSubmittedBefore() *timestamppb.Timestamp
	GetEndedAfter() *timestamppb.Timestamp
	GetEndedBefore() *timestamppb.Timestamp
	GetJobIds() []string
	GetIdPart() string
	GetIdempotencyKey() string
}

// labelsMax limits the labels of a filter. No job has more.
const labelsMax = 16

// errorTextBytesMax limits the text that a filter searches for in errors.
const errorTextBytesMax = 256

func filterOf(req filterMessage) (filter, error) {
	f := filter{operation: cell.Operation(req.GetOperation())}
	for i, st := range req.GetStates() {
		own := engine.JobState(st)
		// Converting back detects a value that overflowed.
		if !own.Valid() || convert.StateTo(own) != st {
			return f, cell.Invalidf(fmt.Sprintf("states[%d]", i), "use a valid job state",
				"is %d, which is not a job state", st)
		}
		if !slices.Contains(f.states, own) {
			f.states = append(f.states, own)
		}
	}

	var err error
	if req.GetClass() != pb.Class_CLASS_UNSPECIFIED {
		if f.class, err = wire.ParseClass("class", req.GetClass()); err != nil {
			return f, err
		}
	}
	if f.operation != "" {
		if err := cell.CheckID("operation", string(f.operation)); err != nil {
			return f, err
		}
	}
	if n := len(req.GetLabels()); n > labelsMax {
		return f, cell.Invalidf("labels", "no job has more than that: remove some",
			"has %d, but the limit is %d", n, labelsMax)
	}

	for name, value := range req.GetLabels() {
		f.labels = append(f.labels, engine.Label{Name: name, Value: value})
	}

	slices.SortFunc(f.labels, func(a, b engine.Label) int { return strings.Compare(a.Name, b.Name) })
	if f.older, err = wire.ParseDuration("older_than", req.GetOlderThan()); err != nil {
		return f, err
	}

	var badNewer, badSubmitted, badEnded error
	f.newer, badNewer = wire.ParseDuration("newer_than", req.GetNewerThan())
	if badNewer == nil && f.newer == 0 && req.GetNewerThan() != nil {
		badNewer = cell.Invalidf("newer_than", "give a duration such as 90s, or leave it out",
			"is 0s, but must be greater than 0")
	}

	f.submitted, badSubmitted = filterPeriod("submitted", req.GetSubmittedAfter(), req.GetSubmittedBefore())
	f.ended, badEnded = filterPeriod("ended", req.GetEndedAfter(), req.GetEndedBefore())
	f.errorText, f.errorGroup = []byte(strings.ToLower(req.GetErrorContains())), req.GetErrorGroup()
	return f, cmp.Or(badNewer, badSubmitted, badEnded, checkErrorFields(req), f.parseNames(req),
		f.parseStranded(req))
}

// filterIDsMax limits the job ids of a filter, so that they fit into a stored bulk operation.
const filterIDsMax = 100

func (f *filter) parseNames(req filterMessage) error {
	if n := len(req.GetJobIds()); n > filterIDsMax {
		return cell.Invalidf("job_ids", "select fewer jobs, or use other conditions",
			"has %d ids, but the limit is %d", n, filterIDsMax)
	} else if n > 0 {
		f.ids = make(map[cell.JobID]bool, n)
	}

	for i, text := range req.GetJobIds() {
		id, err := cell.ParseJobID(fmt.Sprintf("job_ids[%d]", i), text)
		if err != nil {
			return err
		}
		f.ids[id] = true
	}

	if text := req.GetIdPart(); text != "" {
		part, err := cell.ParseIDPart("id_part", text)
		if err != nil {
			return err
		}
		f.idPart = &part
	}

	f.key = req.GetIdempotencyKey()
	if f.key != "" {
		return cell.CheckKey("idempotency_key", f.key)
	}
	return nil
}

func filterPeriod(field string, after, before *timestamppb.Timestamp) (period, error) {
	from, badFrom := wire.ParseTime(field+"_after", after)
	to, badTo := wire.ParseTime(field+"_before", before)
	if to != 0 && from >= to {
		return period{}, cell.Invalidf(field+"_before", "give a later time",
			"is not later than %s_after", field)
	}
	return period{from, to}, cmp.Or(badFrom, badTo)
}

func checkErrorFields(req filterMessage) error {
	if n := len(req.GetErrorContains()); n > errorTextBytesMax {
		return cell.Invalidf("error_contains", "give part of the text",
			"has %d bytes, but the limit is %d", n, errorTextBytesMax)
	}
	id := req.GetErrorGroup()
	if id != "" && (len(id) != 2*failureGroupBytes || strings.Trim(id, "0123456789abcdef") != "") {
		return cell.Invalidf("error_group", "give an id that fairlead job failures shows",
			"is %.40q, which is not a failure group id", id)
	}
	return nil
}
