package console

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A jobState holds the wording for a state.
type jobState struct {
	state pb.JobState
	Label string
	verb  string
}

// Name is the state in URLs and commands.
func (s jobState) Name() string { return enum(s.state, "JOB_STATE_") }

func (s jobState) Tone() tone {
	switch {
	case s.state == pb.JobState_JOB_STATE_SUCCEEDED:
		return toneGood
	case slices.Contains(strings.Split(stateUnsuccessful, ","), s.Name()):
		return toneBad
	}
	return ""
}

func jobStates() []jobState {
	return []jobState{
		{pb.JobState_JOB_STATE_READY, "ready", "waits"},
		{pb.JobState_JOB_STATE_LEASED, "running", "runs"},
		{pb.JobState_JOB_STATE_DELAYED, "delayed", "is delayed"},
		{pb.JobState_JOB_STATE_FAILED, "failed", "failed"},
		{pb.JobState_JOB_STATE_QUARANTINED, "quarantined", "is quarantined"},
		{pb.JobState_JOB_STATE_EXPIRED, "expired", "expired"},
		{pb.JobState_JOB_STATE_CANCELLED, "cancelled", "was cancelled"},
		{pb.JobState_JOB_STATE_SUCCEEDED, "succeeded", "succeeded"},
	}
}

func stateOf(state pb.JobState) jobState {
	for _, s := range jobStates() {
		if s.state == state {
			return s
		}
	}
	return jobState{state, "finished", "has finished"}
}

// The sets of states that the filter offers besides single states.
const (
	stateUnsuccessful = "failed,quarantined,expired"
	stateUnfinished   = "delayed,ready,leased"
	// stateFailing adds the states of jobs that will be retried.
	stateFailing = stateUnsuccessful + "," + stateUnfinished
)

// A jobFilter is the filter in a URL.
type jobFilter struct {
	Tenant, State, Class, Operation, Label string
	Error, Group, ID, Key                  string
	// From and To limit the time of submission, or the finish time if Time is "finished".
	Time, From, To string
}

func filterOf(v *visit) jobFilter {
	return jobFilter{
		v.get("tenant"), v.get("state"), v.get("class"), v.get("operation"), v.get("label"),
		v.get("error"), v.get("group"), v.get("part"), v.get("key"),
		v.get("time"), v.get("from"), v.get("to"),
	}
}

func (f jobFilter) pairs(more ...string) []string {
	return append([]string{
		"tenant", f.Tenant, "state", f.State, "class", f.Class, "operation", f.Operation,
		"label", f.Label, "error", f.Error, "group", f.Group, "part", f.ID, "key", f.Key,
		"time", f.Time, "from", f.From, "to", f.To,
	}, more...)
}

// Values returns the filter as a form's hidden fields.
func (f jobFilter) Values() url.Values { return queryOf(f.pairs()) }

// command returns the CLI command that selects the same jobs.
func (f jobFilter) command(v *visit, verb string) string {
	if v.allTenants() {
		verb = strings.TrimSuffix(verb, " --all") + " --all-tenants"
	}
	event := "submitted"
	if f.Time == "finished" {
		event = "ended"
	}
	return command(verb, "tenant", f.Tenant, "state", f.State, "class", f.Class,
		"operation", f.Operation, "label", f.Label, "error", f.Error, "error-group", f.Group,
		"id", f.ID, "idempotency-key", f.Key, event+"-after", f.From, event+"-before", f.To)
}

// pinned returns the filter with absolute times, so that it selects the same jobs later.
func (f jobFilter) pinned(now time.Time) jobFilter {
	for _, text := range []*string{&f.From, &f.To} {
		if t, err := parseMoment("", *text, now); err == nil {
			*text = stamp(t)
		}
	}
	return f
}

// parse rejects unknown values, because ignoring one would apply an action to more jobs.
func (f jobFilter) parse(now time.Time) (out *pb.JobFilter, err error) {
	out = &pb.JobFilter{
		Operation: f.Operation, ErrorContains: f.Error, ErrorGroup: f.Group, IdPart: f.ID,
		IdempotencyKey: f.Key,
	}
	if out.States, err = parseStates(f.State); err != nil {
		return nil, err
	}

	if f.Class != "" {
		class, err := cell.ParseClass("class", f.Class)
		if err != nil {
			return nil, err
		}
		out.Class = pb.Class(class)
	}

	if f.Label != "" {
		name, value, ok := strings.Cut(f.Label, "=")
		if !ok {
			return nil, invalid("write the label as name=value")
		}
		out.Labels = map[string]string{name: value}
	}

	from, to := &out.SubmittedAfter, &out.SubmittedBefore
	switch f.Time {
	case "":
	case "finished":
		from, to = &out.EndedAfter, &out.EndedBefore
	default:
		return nil, invalid("time must be empty or finished")
	}

	if *from, err = parseMoment("from", f.From, now); err == nil {
		*to, err = parseMoment("to", f.To, now)
	}
	return out, err
}

func parseStates(text string) (states []pb.JobState, _ error) {
	if text == "" {
		return nil, nil
	}

	var names []string
	for _, s := range jobStates() {
		names = append(names, s.Name())
	}

	for name := range strings.SplitSeq(text, ",") {
		i := slices.IndexFunc(jobStates(), func(s jobState) bool {
			return name == s.Name() || name == s.Label
		})
		if i < 0 {
			return nil, invalid("the state must be one of " + strings.Join(names, ", "))
		}
		states = append(states, jobStates()[i].state)
	}
	return states, nil
}

// parseMoment reads a time, or how long ago it was, such as 90m or 2d.
func parseMoment(field, text string, now time.Time) (*timestamppb.Timestamp, error) {
	ago, err := time.ParseDuration(text)
	if days, ok := strings.CutSuffix(text, "d"); ok {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 12)
		ago = time.Duration(n) * 24 * time.Hour
	}

	if err == nil && ago >= 0 {
		return timestamppb.New(now.Add(-ago).Truncate(time.Second)), nil
	}

	t, err := parseTime(field, strings.Replace(text, " ", "T", 1))
	if err != nil {
		return nil, cell.Invalidf(field,
			"write how long ago it was, such as 15m or 2d, or a time in UTC, such as "+
				"2026-12-15 02:32",
			"is not a valid time")
	}
	return t, nil
}

// describeFilter lists the conditions of a filter.
func describeFilter(f *pb.JobFilter) (d facts) {
	d.add("Operation", f.GetOperation())
	if f.GetClass() != pb.Class_CLASS_UNSPECIFIED {
		d.add("Class", className(f.GetClass()))
	}

	for name, value := range sorted(f.GetLabels()) {
		d.add("Label", name+"="+value)
	}

	d.add("Error contains", f.GetErrorContains())
	d.add("Error group", f.GetErrorGroup())
	d.add("Id", f.GetIdPart())
	d.add("Idempotency key", f.GetIdempotencyKey())
	d.time("Submitted from", f.GetSubmittedAfter())
	d.time("Submitted before", f.GetSubmittedBefore())
	d.time("Finished from", f.GetEndedAfter())
	d.time("Finished before", f.GetEndedBefore())
	if age := f.GetOlderThan(); age != nil {
		d.add("Older than", duration(age))
	}
	if age := f.GetNewerThan(); age != nil {
		d.add("Newer than", duration(age))
	}
	if f.GetStranded() {
		d.add("Stranded", "cancelled by a dependency that has since been retried")
	}
	if n := len(f.GetJobIds()); n > 0 {
		d.add("Selection", jobs(n))
	}

	var states []string
	for _, s := range f.GetStates() {
		states = append(states, stateOf(s).Label)
	}

	d.add("State", strings.Join(states, ", "))
	return d
}
