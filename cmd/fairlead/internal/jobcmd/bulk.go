package jobcmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

const (
	// bulkPollMin and bulkPollMax limit the polling interval. It starts short because most
	// operations are small.
	bulkPollMin, bulkPollMax = 10 * time.Millisecond, 500 * time.Millisecond
	// bulkOutageMax is how long a wait tolerates an unavailable server. It allows for a restart.
	bulkOutageMax = 2 * time.Minute
)

func bulkCommand(a *cli.App) *cobra.Command {
	cmd := cli.Group("bulk", "Monitor and stop bulk operations",
		`A bulk operation cancels, retries, deletes or reprioritizes many jobs. You start one by
passing --all to the "fairlead job" command of that name. It is stored in the tenant's cell and
continues after a restart, a leader change or a migration.

An operation that was started with --all-tenants has a part for each tenant with matching jobs. Pass
--all-tenants to these commands to follow or stop all parts together.`,
		"  fairlead bulk list\n  fairlead bulk list --tenant acme",
		bulkListCommand(a), bulkGetCommand(a), bulkWaitCommand(a), bulkStopCommand(a))
	return a.AddTenantFlag(cmd)
}

func bulkListCommand(a *cli.App) *cobra.Command {
	var scope tenantScope
	return scope.add(&cobra.Command{
		Use: "list", Short: "List bulk operations, newest first",
		Long:    "List the tenant's running and recently finished bulk operations.",
		Example: "  fairlead bulk list\n  fairlead bulk list -o wide\n  fairlead bulk list --all-tenants",
		Args:    cli.Arguments(false),
		RunE: scope.run(a, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			if scope.allTenants {
				return searchBulks(cmd.Context(), a, s)
			}
			resp, err := cli.Call(cmd.Context(), s, "list bulk operations", s.Bulks.ListBulks,
				&fairleadv1.ListBulksRequest{})
			if err != nil {
				return err
			}
			return output.WriteList(s.Out, bulkView(a), resp.GetBulks())
		}),
	}, "list cross-tenant operations and those of every tenant (operators only)")
}

// withBulkArgument sets up a command whose argument is one bulk operation.
func withBulkArgument(
	a *cli.App, cmd *cobra.Command, run func(context.Context, *cli.Session, string) error,
) *cobra.Command {
	cmd.Args = cli.Arguments(false, "BULK")
	cmd.ValidArgsFunction = cli.FirstArguments(1, a.Complete(cli.RoleTenant, cli.BulkNames))
	var scope tenantScope
	cmd.RunE = scope.run(a, func(cmd *cobra.Command, args []string, s *cli.Session) error {
		return run(cmd.Context(), s, args[0])
	})
	return scope.add(cmd, "the operation was started with --all-tenants (operators only)")
}

func getBulk(ctx context.Context, s *cli.Session, id string) (*fairleadv1.Bulk, error) {
	resp, err := cli.Call(ctx, s, "get the bulk operation "+id, s.Bulks.GetBulk,
		&fairleadv1.GetBulkRequest{Id: id})
	return resp.GetBulk(), err
}

func bulkGetCommand(a *cli.App) *cobra.Command {
	return withBulkArgument(a, &cobra.Command{
		Use: "get BULK", Short: "Show a bulk operation",
		Long:    "Show a bulk operation's action, its progress and the API key that started it.",
		Example: "  fairlead bulk get bulk_3f9c2a71d0e4\n  fairlead bulk get bulk_3f9c2a71d0e4 -o json",
	}, func(ctx context.Context, s *cli.Session, id string) error {
		b, err := getBulk(ctx, s, id)
		if err != nil {
			return err
		}
		return describeBulk(a, s.Out, b)
	})
}

func bulkWaitCommand(a *cli.App) *cobra.Command {
	return withBulkArgument(a, &cobra.Command{
		Use: "wait BULK", Short: "Wait for a bulk operation to finish",
		Long: `Show a bulk operation's progress until it finishes. The wait continues across
server restarts.

The exit code is 1 if the operation was stopped, and 4 if any jobs were rejected.`,
		Example: "  fairlead bulk wait bulk_3f9c2a71d0e4",
	}, func(ctx context.Context, s *cli.Session, id string) error {
		b, err := getBulk(ctx, s, id)
		if err == nil {
			b, err = watchBulk(ctx, a, s, b, func(*fairleadv1.Bulk) bool { return false })
		}
		if err == nil {
			err = describeBulk(a, s.Out, b)
		}
		if err != nil {
			return err
		}
		return bulkProblem(a, b)
	})
}

func bulkStopCommand(a *cli.App) *cobra.Command {
	return withBulkArgument(a, &cobra.Command{
		Use: "stop BULK", Short: "Stop a bulk operation",
		Long:    "Stop a bulk operation. Changes that it has already made are not undone.",
		Example: "  fairlead bulk stop bulk_3f9c2a71d0e4",
	}, func(ctx context.Context, s *cli.Session, id string) error {
		resp, err := cli.CallWithRetry(ctx, a, s, cli.RetryWindow, false, "stop the bulk operation "+id,
			s.Bulks.StopBulk, &fairleadv1.StopBulkRequest{Id: id})
		if err != nil {
			return err
		}
		if resp.GetBulk().GetState() == fairleadv1.BulkState_BULK_STATE_DONE {
			a.Notef("%s finished before it could be stopped.", id)
		}
		return describeBulk(a, s.Out, resp.GetBulk())
	})
}

// suggestBulk returns a bulk command for the user to paste.
func suggestBulk(a *cli.App, verb string, b *fairleadv1.Bulk) string {
	if b.GetAllTenants() && a.Tenant.ID == "" {
		return a.Suggest("bulk "+verb, b.GetId(), display.Switch("all-tenants"))
	}
	return a.Suggest("bulk "+verb, b.GetId())
}

func startBulk(
	ctx context.Context, a *cli.App, s *cli.Session, req *fairleadv1.StartBulkRequest,
) (*fairleadv1.Bulk, error) {
	start := func(ctx context.Context, req *fairleadv1.StartBulkRequest) (*fairleadv1.StartBulkResponse, error) {
		resp, err := s.Bulks.StartBulk(ctx, req)
		// The address just served the count of the jobs, so a 404 means that the cell runs an
		// earlier release.
		if e, ok := errors.AsType[*client.ForeignError](err); ok && e.Status == http.StatusNotFound {
			// Add a reason, because an error without one would be retried as if it came from a
			// proxy.
			err = rejection.New(connect.CodeUnimplemented, &fairleadv1.Rejection{
				Reason:  rejection.ReasonNotAllowed,
				Message: "the server does not support stored bulk operations",
			})
		}
		return resp, err
	}
	resp, err := retryRateLimited(ctx, func() (*fairleadv1.StartBulkResponse, error) {
		return cli.CallWithRetry(ctx, a, s, cli.RetryWindow, true,
			"start the bulk operation "+req.GetId(), start, req)
	})
	return resp.GetBulk(), err
}

// followBulk waits for an operation that this command started. Like changeByCalls, it does not wait
// for capacity in the backlog, which may take hours.
func followBulk(ctx context.Context, a *cli.App, s *cli.Session, b *fairleadv1.Bulk) error {
	b, err := watchBulk(ctx, a, s, b, func(b *fairleadv1.Bulk) bool { return atCapacity(b.GetWaiting()) })
	if err == nil {
		err = printOutcome(s, b)
	}
	if err != nil {
		return err
	}
	return bulkProblem(a, b)
}

// watchBulk shows an operation's progress until it finishes or enough returns true.
func watchBulk(
	ctx context.Context, a *cli.App, s *cli.Session, b *fairleadv1.Bulk, enough func(*fairleadv1.Bulk) bool,
) (*fairleadv1.Bulk, error) {
	shown, first, since := a.NewProgress(), b, a.Now()
	defer shown.End()
	req := &fairleadv1.GetBulkRequest{Id: b.GetId()}
	for pause := bulkPollMin; b.GetEndTime() == nil && !enough(b); pause = min(2*pause, bulkPollMax) {
		resp, err := retryRateLimited(ctx, func() (*fairleadv1.GetBulkResponse, error) {
			if cause := client.Pause(ctx, pause); cause != nil {
				return nil, cause
			}
			return cli.CallWithRetry(ctx, a, s, bulkOutageMax, true,
				"get the bulk operation "+b.GetId(), s.Bulks.GetBulk, req)
		})
		if err != nil {
			p := *failure.Explain(err)
			if ctx.Err() != nil {
				p.Code, p.Why = failure.Interrupted, "interrupted"
			}
			p.What = fmt.Sprintf("%s continues on the server, from %s", b.GetId(), bulkProgress(b))
			p.Remedy = suggestBulk(a, "stop", b) + ", or " + suggestBulk(a, "wait", b)
			return nil, &p
		}
		b = resp.GetBulk()
		shown.Updatef("%s%s", bulkProgress(b), bulkOutlook(first, b, a.Now().Sub(since)))
	}
	return b, nil
}

func bulkProgress(b *fairleadv1.Bulk) string {
	if b.GetState() == fairleadv1.BulkState_BULK_STATE_COUNTING {
		return display.Number(b.GetMatched()) + " counted"
	}
	done := bulkWorkOf(b.GetSpec().GetAction()).done
	return fmt.Sprintf("%s of %s %s", display.Number(b.GetChanged()), display.Number(b.GetMatched()), done)
}

// bulkOutlook explains why an operation is waiting, or estimates the time left from its rate since
// an earlier poll.
func bulkOutlook(earlier, b *fairleadv1.Bulk, took time.Duration) string {
	handled := func(b *fairleadv1.Bulk) int64 { return b.GetChanged() + b.GetPassed() + b.GetRefused() }
	since, left := handled(b)-handled(earlier), b.GetMatched()-handled(b)
	switch {
	case b.GetWaiting() != nil:
		return "; waiting: " + b.GetWaiting().GetMessage()
	case since <= 0 || left <= 0:
		return ""
	}
	rest := time.Duration(float64(took) * float64(left) / float64(since))
	return ", about " + output.Duration(max(rest.Round(time.Second), time.Second)) + " left"
}

// printOutcome prints the result of a bulk operation.
func printOutcome(s *cli.Session, b *fairleadv1.Bulk) error {
	w := bulkWorkOf(b.GetSpec().GetAction())
	sum := bulkPart{
		changed: b.GetChanged(), passed: b.GetPassed(), refused: b.GetRefused(), rejection: b.GetWaiting(),
	}
	if sum.rejection == nil && sum.refused > 0 {
		sum.rejection = &fairleadv1.Rejection{Message: b.GetRefusal()}
	}
	var m proto.Message = b
	if w.sum != nil {
		m = w.sum(sum)
	}
	return printBulk(s.Out, w, sum, m)
}

// bulkProblem returns an error if an operation did not change all the matching jobs.
func bulkProblem(a *cli.App, b *fairleadv1.Bulk) error {
	switch {
	case b.GetEndTime() == nil:
		return &failure.Problem{
			Code: failure.Refused,
			What: fmt.Sprintf("the backlog has capacity for only %s of %s jobs",
				display.Number(b.GetChanged()), display.Number(b.GetMatched())),
			Why: output.Safe(b.GetWaiting().GetMessage()),
			Remedy: "the operation continues as capacity frees up; run " + suggestBulk(a, "wait",
				b) + " or " + suggestBulk(a, "stop", b),
		}
	case b.GetState() == fairleadv1.BulkState_BULK_STATE_STOPPED:
		return &failure.Problem{
			Code: failure.Failed, What: fmt.Sprintf("%s was stopped at %s", b.GetId(), bulkProgress(b)),
			Why: "stopped by API key " + output.Safe(b.GetStoppedBy()),
		}
	case b.GetRefused() > 0:
		return &failure.Problem{
			Code: failure.Refused,
			What: display.Count(b.GetRefused(), "job was", "jobs were") + " rejected",
			Why:  output.Safe(b.GetRefusal()),
		}
	}
	return nil
}

func bulkStateText(b *fairleadv1.Bulk) string {
	if b.GetWaiting() != nil {
		return "waiting"
	}
	return output.Enum(b.GetState(), "BULK_STATE_")
}

func bulkView(a *cli.App) output.View[*fairleadv1.Bulk] {
	return output.View[*fairleadv1.Bulk]{
		Columns: output.Columns(
			"BULK", "ACTION", "STATE", "CHANGED", "MATCHED", "AGE", "[KEY]", "JOBS",
		),
		Row: func(b *fairleadv1.Bulk) []string {
			w := bulkWorkOf(b.GetSpec().GetAction())
			return []string{
				output.Safe(b.GetId()), w.verb, bulkStateText(b), display.Number(b.GetChanged()),
				display.Number(b.GetMatched()),
				output.Age(a.Now(), b.GetStartTime()), output.Safe(b.GetStartedBy()),
				filterText(b.GetSpec().GetFilter(), w.usual),
			}
		},
		Name: (*fairleadv1.Bulk).GetId,
	}
}

func describeBulk(a *cli.App, p *output.Printer, b *fairleadv1.Bulk) error {
	if !p.Human() {
		return p.Object(b.GetId(), b)
	}
	spec, w := b.GetSpec(), bulkWorkOf(b.GetSpec().GetAction())
	var pairs []output.Pair
	add := func(set bool, key, value string) {
		if set {
			pairs = append(pairs, output.Pair{Key: key, Value: output.Safe(value)})
		}
	}
	add(true, "Bulk", b.GetId())
	add(true, "Action", w.verb)
	add(w.action == fairleadv1.BulkAction_BULK_ACTION_PRIORITIZE, "Priority", fmt.Sprint(spec.GetPriority()))
	add(true, "Jobs", filterText(spec.GetFilter(), w.usual))
	add(b.GetAllTenants(), "Scope", "all tenants")
	add(spec.GetRate() > 0, "Rate", display.Number(spec.GetRate())+" per second")
	add(true, "State", bulkStateText(b))
	add(b.GetWaiting() != nil, "Waiting", b.GetWaiting().GetMessage())
	add(true, "Progress", bulkProgress(b))
	add(b.GetPassed() > 0, "Already changed", display.Number(b.GetPassed()))
	add(b.GetRefused() > 0, "Rejected", display.Number(b.GetRefused())+" (last reason: "+b.GetRefusal()+")")
	add(true, "Started", a.TimeWithAge(b.GetStartTime()))
	add(true, "Started by", b.GetStartedBy())
	add(b.GetEndTime() != nil, "Finished", a.TimeWithAge(b.GetEndTime()))
	add(b.GetStoppedBy() != "", "Stopped by", b.GetStoppedBy())
	return p.Describe(pairs)
}
