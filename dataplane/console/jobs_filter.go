package console

import (
	"context"
	"strings"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A jobState holds the wording for a state and the action available in it.
type jobState struct {
	state     pb.JobState
	one, many string // the verb
	action    string // Cancel, Retry, or empty
}

// Name is the state in URLs and commands.
func (s jobState) Name() string { return enum(s.state, "JOB_STATE_") }

// Verb is the state in the filter's menu.
func (s jobState) Verb() string { return s.one }

func jobStates() []jobState {
	return []jobState{
		{pb.JobState_JOB_STATE_READY, "waits", "wait", "Cancel"},
		{pb.JobState_JOB_STATE_LEASED, "runs", "run", "Cancel"},
		{pb.JobState_JOB_STATE_DELAYED, "is delayed", "are delayed", "Cancel"},
		{pb.JobState_JOB_STATE_FAILED, "failed", "failed", "Retry"},
		{pb.JobState_JOB_STATE_QUARANTINED, "is quarantined", "are quarantined", "Retry"},
		{pb.JobState_JOB_STATE_EXPIRED, "expired", "expired", "Retry"},
		{pb.JobState_JOB_STATE_CANCELLED, "was cancelled", "were cancelled", "Retry"},
		{pb.JobState_JOB_STATE_SUCCEEDED, "succeeded", "succeeded", ""},
	}
}

func stateOf(state pb.JobState) jobState {
	for _, s := range jobStates() {
		if s.state == state {
			return s
		}
	}
	return jobState{state: state, one: "has finished", many: "have finished"}
}

// A jobFilter is the filter in a URL. Its names match the CLI's flags.
type jobFilter struct{ Tenant, State, Class, Operation, Label string }

func filterOf(v *visit) jobFilter {
	return jobFilter{
		v.get("tenant"), v.get("state"), v.get("class"), v.get("operation"), v.get("label"),
	}
}

func (f jobFilter) pairs() []string {
	return []string{
		"tenant", f.Tenant, "state", f.State, "class", f.Class, "operation", f.Operation,
		"label", f.Label,
	}
}

// parse rejects unknown values, because ignoring one would apply an action to more jobs.
func (f jobFilter) parse() (*pb.JobFilter, error) {
	out := &pb.JobFilter{Operation: f.Operation}
	var names []string
	for _, s := range jobStates() {
		if names = append(names, s.Name()); s.Name() == f.State {
			out.States = []pb.JobState{s.state}
		}
	}
	if out.States == nil {
		return nil, reject(connect.CodeInvalidArgument,
			"the state must be one of "+strings.Join(names, ", "))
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
			return nil, reject(connect.CodeInvalidArgument, "write the label as name=value")
		}
		out.Labels = map[string]string{name: value}
	}
	return out, nil
}

// countJobs counts jobs with a limited number of calls, and reports whether there may be more.
func countJobs(ctx context.Context, v *visit, f *pb.JobFilter) (n int64, more bool, err error) {
	const callsMax = 3 // each class takes one at least
	client, req := api(v, rpc.NewJobServiceClient), &pb.CountJobsRequest{Filter: f}
	for range callsMax {
		count, err := client.CountJobs(ctx, req)
		if n, req.PageToken = n+count.GetJobs(), count.GetNextPageToken(); req.GetPageToken() == "" {
			return n, false, err
		}
	}
	return n, true, nil
}

func atLeast(more bool) string {
	if more {
		return "at least "
	}
	return ""
}
