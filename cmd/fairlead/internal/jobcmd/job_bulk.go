package jobcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver/bulkservice"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// filterFlags select a subset of a tenant's jobs.
type filterFlags struct {
	states       *cli.EnumList
	class        *cli.EnumValue
	operation    string
	labels       cli.LabelsValue
	older, newer *cli.DurationValue

	errorText, errorGroup string
	idPart, key           string

	tenantScope

	submittedAfter, submittedBefore, endedAfter, endedBefore cli.AgoValue
}

// searchFlags lists the filter flags that were introduced with stored bulk operations. An older
// server would ignore them.
func searchFlags() []string {
	return []string{
		"error", "error-group", "submitted-after", "submitted-before", "ended-after", "ended-before",
		"id",
		"idempotency-key",
	}
}

// filterNames lists all filter flags.
func filterNames() []string {
	return append(searchFlags(), "state", "operation", "class", "label", "older-than", "newer-than")
}

func (f *filterFlags) add(cmd *cobra.Command, states []string) {
	f.states, f.class = cli.NewEnumList(states), cli.NewEnum("", config.ClassNames())
	f.older, f.newer = cli.NewDuration(0), cli.NewDuration(0)
	f.labels.Example = "--label batch=7"
	flags := cmd.Flags()
	flags.Var(f.states, "state",
		"only jobs in these states, repeatable or comma-separated: "+strings.Join(states, ", "))
	flags.StringVar(&f.operation, "operation", "", "only jobs of this `operation`")
	flags.Var(f.class, "class", "only jobs of this class: "+strings.Join(config.ClassNames(), ", "))
	flags.Var(&f.labels, "label", "only jobs with this label; repeatable")
	flags.Var(f.older, "older-than", "only jobs submitted longer ago than this, such as 2h")
	flags.Var(f.newer, "newer-than", "only jobs submitted within this duration, such as 10m")
	flags.StringVar(&f.errorText, "error", "",
		"only jobs whose last error contains this `text`, ignoring case")
	flags.StringVar(&f.errorGroup, "error-group", "",
		"only jobs in this error `group`, as shown by fairlead job failures")
	flags.StringVar(&f.idPart, "id", "", "only jobs whose id starts or ends with these `digits`")
	flags.StringVar(&f.key, "idempotency-key", "", "only jobs with this idempotency `key`")
	f.tenantScope.add(cmd, "select the jobs of every tenant (operators only)")
	const when = " this `time`, date or duration ago"
	flags.Var(&f.submittedAfter, "submitted-after", "only jobs submitted since"+when)
	flags.Var(&f.submittedBefore, "submitted-before", "only jobs submitted before"+when)
	flags.Var(&f.endedAfter, "ended-after", "only jobs that finished since"+when)
	flags.Var(&f.endedBefore, "ended-before", "only jobs that finished before"+when)
}

func (f *filterFlags) check(cmd *cobra.Command) error {
	var errs []error
	if cmd.Flags().Changed("operation") {
		errs = append(errs, cell.CheckID("--operation", f.operation))
	}
	for name, d := range map[string]*cli.DurationValue{"--older-than": f.older, "--newer-than": f.newer} {
		if d.Value < 0 {
			errs = append(errs,
				&cell.FieldError{Field: name, Problem: "is negative", Remedy: "use a duration such as 2h"})
		}
	}
	// Reject an empty value, because an unset shell variable would otherwise select every job.
	for _, name := range []string{"error", "error-group", "id", "idempotency-key"} {
		if flag := cmd.Flags().Lookup(name); flag.Changed && flag.Value.String() == "" {
			errs = append(errs, cell.Invalidf("--"+name, "specify a value, or omit the flag",
				"is empty"))
		}
	}
	if f.idPart != "" {
		_, err := cell.ParseIDPart("--id", f.idPart)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (f *filterFlags) filter(now time.Time) *fairleadv1.JobFilter {
	m := &fairleadv1.JobFilter{
		Operation: f.operation, Class: cli.ClassOf(f.class.Value), Labels: f.labels.Labels,
		ErrorContains: f.errorText, ErrorGroup: f.errorGroup, IdPart: f.idPart, IdempotencyKey: f.key,
		SubmittedAfter: f.submittedAfter.At(now), SubmittedBefore: f.submittedBefore.At(now),
		EndedAfter: f.endedAfter.At(now), EndedBefore: f.endedBefore.At(now),
	}
	for _, name := range f.states.Values {
		m.States = append(m.States, stateOf(name))
	}
	if f.older.Value > 0 {
		m.OlderThan = durationpb.New(f.older.Value)
	}
	if f.newer.Value > 0 {
		m.NewerThan = durationpb.New(f.newer.Value)
	}
	return m
}

// filterText describes a filter. usual lists the states that apply if the filter has none.
func filterText(f *fairleadv1.JobFilter, usual []string) string {
	var states, parts []string
	for _, st := range f.GetStates() {
		states = append(states, stateText(st))
	}
	if len(states) == 0 {
		states = usual
	}
	add := func(set bool, name, value string) {
		if set {
			parts = append(parts, name+output.Safe(value))
		}
	}
	at := func(name string, t *timestamppb.Timestamp) { add(t != nil, name, cli.UTCText(t.AsTime())) }
	add(len(states) > 0, "", strings.Join(states, " or "))
	add(f.GetOperation() != "", "operation ", f.GetOperation())
	add(f.GetClass() != 0, "class ", output.Enum(f.GetClass(), "CLASS_"))
	add(len(f.GetLabels()) > 0, "label ", (&cli.LabelsValue{Labels: f.GetLabels()}).String())
	add(f.GetOlderThan() != nil, "older than ", cli.NewDuration(f.GetOlderThan().AsDuration()).String())
	add(f.GetNewerThan() != nil, "newer than ", cli.NewDuration(f.GetNewerThan().AsDuration()).String())
	add(f.GetErrorContains() != "", "error containing ", `"`+f.GetErrorContains()+`"`)
	add(f.GetErrorGroup() != "", "error group ", f.GetErrorGroup())
	add(len(f.GetJobIds()) > 0, "",
		display.Count(int64(len(f.GetJobIds())), "selected job", "selected jobs"))
	add(f.GetIdPart() != "", "id ", f.GetIdPart())
	add(f.GetIdempotencyKey() != "", "idempotency key ", f.GetIdempotencyKey())
	at("submitted after ", f.GetSubmittedAfter())
	at("submitted before ", f.GetSubmittedBefore())
	at("finished after ", f.GetEndedAfter())
	at("finished before ", f.GetEndedBefore())
	return strings.Join(parts, ", ")
}

// bulkFlags are the flags of commands that change all matching jobs.
type bulkFlags struct {
	filterFlags

	all, yes, dryRun, detach bool
	rate                     int64
	priority                 int32
	now, dropDeadline        bool // for retry only
}

// storedFlags lists the flags that require a stored bulk operation.
func storedFlags() []string { return append(searchFlags(), "rate", "detach") }

func (f *bulkFlags) add(cmd *cobra.Command, states []string) {
	f.filterFlags.add(cmd, states)
	flags := cmd.Flags()
	flags.BoolVar(&f.all, "all", false, "select all jobs that match the filters")
	flags.BoolVar(&f.dryRun, "dry-run", false, "with --all, count the jobs without changing them")
	flags.BoolVar(&f.detach, "detach", false,
		"with --all, start the operation and do not wait for it")
	flags.Int64Var(&f.rate, "rate", 0,
		"with --all, change at most this many `jobs` per second; 0 uses the cell's limit")
	cli.YesFlag(cmd, &f.yes)
	named := cli.Arguments(true, "JOB")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		f.all = f.all || f.allTenants
		switch {
		case f.allTenants && len(args) > 0:
			return failure.Usagef("omit --all-tenants: an operator's API key finds the job's tenant",
				"--all-tenants cannot be combined with the job id %.60q", args[0])
		case f.allTenants && proto.Size(f.filter(time.Now())) == 0:
			return failure.Usagef("add a filter, such as --operation or --state",
				"--all-tenants without a filter would change every tenant's jobs")
		case f.all && len(args) > 0:
			return failure.Usagef("specify only one of them",
				"--all cannot be combined with the job id %.60q", args[0])
		case f.rate < 0:
			return failure.Usagef("specify a number of jobs per second, or omit the flag",
				"--rate is %d, below 0", f.rate)
		case f.all:
			return f.check(cmd)
		}
		for _, name := range append(filterNames(), "dry-run", "rate", "detach") {
			if cmd.Flags().Changed(name) {
				return failure.Usagef("add --all to select every matching job", "--%s requires --all", name)
			}
		}
		return named(cmd, args)
	}
}

// addFilterOnly is like add, but for a command that takes no job ids.
func (f *bulkFlags) addFilterOnly(cmd *cobra.Command, states []string) {
	f.add(cmd, states)
	check := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !f.all && !f.allTenants || len(args) > 0 {
			return failure.Usagef("use --all with filters such as --operation or --label",
				"job %s selects jobs by filter, not by id", cmd.Name())
		}
		return check(cmd, args)
	}
}

// bulkPart is the result of one call of a bulk change.
type bulkPart struct {
	changed, passed, refused int64
	rejection                *fairleadv1.Rejection
	token                    string
}

// bulkWork describes the action applied to every matching job.
type bulkWork struct {
	action     fairleadv1.BulkAction
	verb, done string   // such as "cancel" and "cancelled"
	usual      []string // the states that apply if the filter has none
	// step applies the action to one page on a server without stored bulk operations, and sum
	// builds the matching machine-readable response. Newer actions have neither.
	step func(ctx context.Context, s *cli.Session, spec *fairleadv1.BulkSpec, token string) (bulkPart, error)
	sum  func(bulkPart) proto.Message
}

func bulkWorkOf(action fairleadv1.BulkAction) bulkWork {
	w := bulkWork{action: action, verb: "change", done: "changed"}
	switch action {
	case fairleadv1.BulkAction_BULK_ACTION_CANCEL:
		w.verb, w.done, w.usual, w.step = "cancel", "cancelled", liveStates(), cancelPart
		w.sum = func(sum bulkPart) proto.Message {
			return &fairleadv1.CancelJobsResponse{Cancelled: sum.changed, Passed: sum.passed}
		}
	case fairleadv1.BulkAction_BULK_ACTION_RETRY:
		w.verb, w.done, w.usual, w.step = "retry", "retried", retriedStates(), retryPart
		w.sum = func(sum bulkPart) proto.Message {
			return &fairleadv1.RetryJobsResponse{
				Retried: sum.changed, Passed: sum.passed, Refused: sum.refused, Rejection: sum.rejection,
			}
		}
	case fairleadv1.BulkAction_BULK_ACTION_DELETE:
		w.verb, w.done, w.usual = "delete", "deleted", deletableStates()
	case fairleadv1.BulkAction_BULK_ACTION_PRIORITIZE:
		w.verb, w.done, w.usual = "prioritize", "prioritized", waitingStates()
	case fairleadv1.BulkAction_BULK_ACTION_RUN_NOW:
		w.verb, w.done, w.usual = "run", "released", liveStates()[:1]
	case fairleadv1.BulkAction_BULK_ACTION_UNSPECIFIED:
	}
	return w
}

// countChange counts the jobs that an action would change, and describes them.
func countChange(
	ctx context.Context, a *cli.App, s *cli.Session, w bulkWork, filter *fairleadv1.JobFilter,
) (matching int64, jobs string, err error) {
	if all, ok := s.Bulks.(*clusterBulks); ok {
		return all.count(ctx, a, w.action, filter)
	}
	matching, err = countJobs(ctx, s, filter, w.usual)
	if err == nil && w.action == fairleadv1.BulkAction_BULK_ACTION_CANCEL {
		var webhooks int64
		webhooks, err = countKeptWebhooks(ctx, a, s, filter)
		matching = max(0, matching-webhooks)
	}
	jobs = display.Count(matching, "job", "jobs")
	if tenant := cmp.Or(s.Target.Tenant, s.Target.KeyTenant); tenant != "" {
		jobs += " of " + output.Safe(tenant)
	}
	return matching, jobs, err
}

// countKeptWebhooks counts the matching webhook deliveries that a cancellation leaves alone.
func countKeptWebhooks(
	ctx context.Context, a *cli.App, s *cli.Session, filter *fairleadv1.JobFilter,
) (int64, error) {
	if filter.GetOperation() != "" || bulkservice.NamesWebhooks(filter) {
		return 0, nil
	}
	webhooks := proto.CloneOf(filter)
	webhooks.Operation = string(engine.CallbackOperation)
	n, err := countJobs(ctx, s, webhooks, []string{"delayed"})
	if n > 0 {
		a.Notef("%s will still be delivered. To cancel webhooks, add --operation %s.",
			display.Plural(n, "webhook"), engine.CallbackOperation)
	}
	return n, err
}

// changeAll counts the matching jobs, asks for confirmation and has the server change them.
func changeAll(a *cli.App, cmd *cobra.Command, f *bulkFlags, action fairleadv1.BulkAction) error {
	return f.run(a, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
		return changeMatching(a, cmd, s, f, action)
	})(cmd, nil)
}

func changeMatching(
	a *cli.App, cmd *cobra.Command, s *cli.Session, f *bulkFlags, action fairleadv1.BulkAction,
) error {
	ctx, w, filter := cmd.Context(), bulkWorkOf(action), f.filter(a.Now())
	matching, jobs, err := countChange(ctx, a, s, w, filter)
	if err != nil {
		return err
	}
	verb := "match"
	if matching == 1 {
		verb = "matches"
	}
	what := fmt.Sprintf("%s %s (%s)", jobs, verb, filterText(filter, w.usual))
	if proto.Size(filter) == 0 {
		what += ": no filter was given, so this is every job"
	}
	a.Notef("%s.", what)
	spec := &fairleadv1.BulkSpec{
		Action: action, Filter: filter, Priority: f.priority, Rate: f.rate,
		Now: f.now, DropDeadline: f.dropDeadline,
	}
	switch {
	case f.dryRun:
		a.Notef("Dry run: nothing was changed.")
		return printBulk(s.Out, w, bulkPart{}, &fairleadv1.CountJobsResponse{Jobs: matching})
	case matching == 0 && f.detach:
		return nil
	case matching == 0:
		return printOutcome(s, &fairleadv1.Bulk{Spec: spec, State: fairleadv1.BulkState_BULK_STATE_DONE})
	}
	if err := a.Confirm(ctx, f.yes,
		fmt.Sprintf("%s %s?", strings.ToUpper(w.verb[:1])+w.verb[1:], jobs)); err != nil {
		return err
	}
	// Choose the id here, so that the start can be retried or stopped.
	id := fmt.Sprintf("bulk_%012x", rand.Uint64()>>16)
	b, err := startBulk(ctx, a, s, &fairleadv1.StartBulkRequest{Id: id, Spec: spec})
	switch {
	case storedBulksUnsupported(err) && w.step != nil && !f.allTenants &&
		!slices.ContainsFunc(storedFlags(), cmd.Flags().Changed):
		return changeByCalls(ctx, a, s, spec, w, matching)
	case err != nil:
		return stopInterrupted(ctx, s, id, err)
	case f.detach:
		a.Hintf("%s", suggestBulk(a, "wait", b))
		return describeBulk(a, s.Out, b)
	}
	a.Notef("Started %s. To stop it, press Ctrl-C or run: %s", id, suggestBulk(a, "stop", b))
	return stopInterrupted(ctx, s, id, followBulk(ctx, a, s, b))
}

// stopInterrupted stops the operation if the command was interrupted, because a user who sees the
// wrong jobs being cancelled presses Ctrl-C. Otherwise, or if stopping fails, it returns err.
func stopInterrupted(ctx context.Context, s *cli.Session, id string, err error) error {
	if err == nil || ctx.Err() == nil {
		return err
	}
	const stopTimeout = 5 * time.Second
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	resp, unstopped := s.Bulks.StopBulk(last, &fairleadv1.StopBulkRequest{Id: id})
	if unstopped != nil {
		return err
	}
	return &failure.Problem{
		Code: failure.Interrupted, What: id + " was stopped at " + bulkProgress(resp.GetBulk()),
		Why: "interrupted", Remedy: "run the same command again to process the remaining jobs",
	}
}

// storedBulksUnsupported reports whether err means that the server, or the cluster's feature level,
// is too old for stored bulk operations.
func storedBulksUnsupported(err error) bool {
	c, ok := errors.AsType[*failure.Call](err)
	reason := cli.RejectionOf(err).GetReason()
	return ok && connect.CodeOf(c.Err) == connect.CodeUnimplemented ||
		reason == rejection.ReasonNotAllowed || reason == "FEATURE_LEVEL"
}

// changeByCalls changes the jobs one page per call. Unlike a stored operation, it stops when this
// command exits.
func changeByCalls(
	ctx context.Context, a *cli.App, s *cli.Session, spec *fairleadv1.BulkSpec, w bulkWork, matching int64,
) error {
	var sum bulkPart
	shown := a.NewProgress()
	for more := true; more; more = sum.token != "" && !atCapacity(sum.rejection) {
		part, err := retryRateLimited(ctx, func() (bulkPart, error) { return w.step(ctx, s, spec, sum.token) })
		if err != nil {
			shown.End()
			return stopped(ctx, err, w, sum, matching)
		}
		sum = bulkPart{
			sum.changed + part.changed, sum.passed + part.passed, sum.refused + part.refused,
			part.rejection, part.token,
		}
		shown.Updatef("%s of %s %s", display.Number(sum.changed), display.Number(matching), w.done)
	}
	shown.End()
	if err := printBulk(s.Out, w, sum, w.sum(sum)); err != nil {
		return err
	}
	switch {
	case atCapacity(sum.rejection):
		return &failure.Problem{
			Code: failure.OfRejection(sum.rejection),
			What: fmt.Sprintf("the backlog has capacity for only %s of %s jobs", display.Number(sum.changed),
				display.Number(matching)),
			Why:    output.Safe(sum.rejection.GetMessage()),
			Remedy: "run the same command later to process the remaining jobs",
		}
	case sum.refused > 0:
		return &failure.Problem{
			Code: failure.Refused,
			What: display.Count(sum.refused, "job was", "jobs were") + " rejected",
			Why:  output.Safe(sum.rejection.GetMessage()),
		}
	}
	return nil
}

// atCapacity reports whether a rejection was caused by a limit.
func atCapacity(r *fairleadv1.Rejection) bool { return r.GetLimit() != "" }

// stopped adds the progress so far to the error of a failed or interrupted call.
func stopped(ctx context.Context, err error, w bulkWork, sum bulkPart, matching int64) error {
	p := *failure.Explain(err)
	p.What = fmt.Sprintf("at least %s of %s jobs are %s", display.Number(sum.changed),
		display.Number(matching), w.done)
	if ctx.Err() != nil {
		p.Code, p.Why = failure.Interrupted, "interrupted"
	}
	p.Remedy = "run the same command again to process the remaining jobs"
	return &p
}

// retryRateLimited calls do until the tenant's request rate limit no longer rejects it.
func retryRateLimited[T any](ctx context.Context, do func() (T, error)) (T, error) {
	for {
		part, err := do()
		r := cli.RejectionOf(err)
		if err == nil || r.GetLimit() != "request_rate" {
			return part, err
		}
		if cause := client.Pause(ctx, max(r.GetRetryAfter().AsDuration(), time.Millisecond)); cause != nil {
			return part, cause
		}
	}
}

// countJobs counts the matching jobs. usual lists the states that apply if the filter has none.
func countJobs(
	ctx context.Context, s *cli.Session, filter *fairleadv1.JobFilter, usual []string,
) (int64, error) {
	filter = proto.CloneOf(filter)
	if len(filter.States) == 0 {
		for _, name := range usual {
			filter.States = append(filter.States, stateOf(name))
		}
	}
	var sum bulkPart
	for more := true; more; more = sum.token != "" {
		part, err := retryRateLimited(ctx, func() (bulkPart, error) {
			resp, err := cli.Call(ctx, s, "count the jobs",
				s.Jobs.CountJobs, &fairleadv1.CountJobsRequest{Filter: filter, PageToken: sum.token})
			return bulkPart{changed: resp.GetJobs(), token: resp.GetNextPageToken()}, err
		})
		if err != nil {
			return 0, err
		}
		sum.changed, sum.token = sum.changed+part.changed, part.token
	}
	return sum.changed, nil
}

func printBulk(p *output.Printer, w bulkWork, sum bulkPart, m proto.Message) error {
	if !p.Human() {
		return p.Object(cli.Decimal(sum.changed), m)
	}
	if _, counted := m.(*fairleadv1.CountJobsResponse); counted {
		return nil // the count was already printed
	}
	pairs := []output.Pair{{Key: strings.ToUpper(w.done[:1]) + w.done[1:], Value: display.Number(sum.changed)}}
	if sum.passed > 0 {
		pairs = append(pairs, output.Pair{Key: "Already changed", Value: display.Number(sum.passed)})
	}
	if sum.refused > 0 {
		pairs = append(pairs, output.Pair{Key: "Rejected", Value: display.Number(sum.refused)})
	}
	return p.Describe(pairs)
}

// liveStates and retriedStates are the default states of cancel and retry.
func liveStates() []string    { return []string{"delayed", "ready", stateRunning} }
func retriedStates() []string { return []string{"failed", "expired", "quarantined"} }

// waitingStates and deletableStates are the default states of prioritize and delete.
func waitingStates() []string   { return liveStates()[:2] }
func deletableStates() []string { return append([]string{"succeeded"}, retryableStates()...) }

func cancelPart(
	ctx context.Context, s *cli.Session, spec *fairleadv1.BulkSpec, token string,
) (bulkPart, error) {
	resp, err := cli.Call(ctx, s, "cancel the jobs", s.Jobs.CancelJobs, &fairleadv1.CancelJobsRequest{
		Filter: spec.GetFilter(), PageToken: token,
	})
	return bulkPart{changed: resp.GetCancelled(), passed: resp.GetPassed(), token: resp.GetNextPageToken()}, err
}

func retryPart(ctx context.Context, s *cli.Session, spec *fairleadv1.BulkSpec, token string) (bulkPart, error) {
	resp, err := cli.Call(ctx, s, "retry the jobs", s.Jobs.RetryJobs, &fairleadv1.RetryJobsRequest{
		Filter: spec.GetFilter(), PageToken: token, Now: spec.GetNow(), DropDeadline: spec.GetDropDeadline(),
	})
	return bulkPart{
		resp.GetRetried(), resp.GetPassed(), resp.GetRefused(), resp.GetRejection(), resp.GetNextPageToken(),
	}, err
}

// retryableStates lists the states from which a job can be retried.
func retryableStates() []string { return slices.Concat(retriedStates(), []string{"cancelled"}) }
