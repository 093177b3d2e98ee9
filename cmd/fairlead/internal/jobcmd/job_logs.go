package jobcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func jobLogsCommand(a *cli.App) *cobra.Command {
	var number int32
	var all bool
	cmd := a.TenantCommand(cli.Spec{
		Use: "logs JOB", Short: "Show what a job's attempts logged",
		Long: `Show the end of what a job's handler logged: standard output and error of a program, the
task logger of an SDK, or the response of an HTTP endpoint. By default the command shows the latest
attempt that has a log. The log of a running attempt is a few seconds behind.

A job keeps ten attempts, and prefers failed ones. A successful attempt keeps its log only if the
job was submitted with --keep-log or its handler asked for that.

A failed attempt's error follows its log. Colors are removed and other control characters are
escaped; -o json has the exact text.`,
		Example: `  fairlead job logs 0190a1b2
  fairlead job logs 0190a1b2 --attempt 1
  fairlead job logs 0190a1b2 --all -o json`,
		Check: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("attempt") && number < 1 {
				return cell.Invalidf("--attempt", "attempts are numbered from 1",
					"is %d, below 1", number)
			}
			return cli.Exclusive(cmd, "attempt", "all")
		},
		Run: withJob(func(ctx context.Context, s *cli.Session, id string) error {
			resp, err := cli.Call(ctx, s, "get the job "+id, s.Jobs.GetJob,
				&pb.GetJobRequest{JobId: id, IncludeLogs: true})
			if err != nil {
				return err
			}
			if all {
				return printLogs(s, resp.GetJob())
			}
			x, err := chooseAttempt(a, resp.GetJob(), number)
			if err != nil {
				return err
			}
			if !s.Out.Human() {
				return s.Out.Object(attemptName(x), x)
			}
			s.Notef("%s", attemptHeading(a, x))
			return printLog(s, x)
		}),
	})
	cmd.Flags().Int32Var(&number, "attempt", 0, "show the attempt with this `number`")
	cmd.Flags().BoolVar(&all, "all", false, "show every attempt that the job keeps, oldest first")
	return cmd
}

// chooseAttempt returns the attempt with a number. For 0, it returns the latest that has a log, or
// else the latest.
func chooseAttempt(a *cli.App, j *pb.Job, number int32) (*pb.Attempt, error) {
	all := j.GetAttempts()
	var kept []string
	for _, x := range slices.Backward(all) {
		if x.GetNumber() == number || (number == 0 && x.GetLogBytes() > 0) {
			return x, nil
		}
		kept = slices.Insert(kept, 0, attemptName(x))
	}

	p := &failure.Problem{Code: failure.NotFound}
	switch {
	case j.GetAttempt() == 0:
		p.What = fmt.Sprintf("%s has no log, because it is %s and has never run",
			j.GetId(), stateText(j.GetState()))
		p.Remedy = "see why with: " + a.Suggest("explain", j.GetId())
	case len(all) == 0:
		p.What = j.GetId() + " keeps no attempts or logs"
	case number == 0:
		return all[len(all)-1], nil
	default:
		p.What = fmt.Sprintf("%s keeps no attempt %d", j.GetId(), number)
		p.Remedy = "choose one of " + strings.Join(kept, ", ")
	}
	return nil, p
}

func printLogs(s *cli.Session, j *pb.Job) error {
	if !s.Out.Human() {
		return output.WriteList(s.Out, attemptView(s.App), j.GetAttempts())
	}
	if _, err := chooseAttempt(s.App, j, 0); err != nil {
		return err
	}

	gap := ""
	for _, x := range j.GetAttempts() {
		if err := cmp.Or(s.Out.Text(gap+"==> "+attemptHeading(s.App, x)), printLog(s, x)); err != nil {
			return err
		}
		gap = "\n"
	}
	return nil
}

// printLog prints an attempt's log and its error, and notes what is missing from the log.
func printLog(s *cli.Session, x *pb.Attempt) error {
	failed := strings.TrimSpace(x.GetError())
	var lines []string
	switch {
	case x.GetLog() != "":
		if x.GetLogTruncated() {
			s.Notef("Only the last %s of the log is kept.", output.Bytes(int64(x.GetLogBytes())))
		}
		lines = append(lines, plainLog(x.GetLog()))
	case x.GetLogDropped():
		s.Notef("The log was dropped, because the tenant was over its limits for logs.")
	case x.GetOutcome() == pb.AttemptOutcome_ATTEMPT_OUTCOME_SUCCEEDED:
		s.Notef("There is no log. To keep the log of a success, submit the job with --keep-log.")
	default:
		s.Notef("There is no log: the handler logged nothing, or its worker sent none.")
	}

	if failed != "" {
		lines = append(lines, "Error: "+plainLog(failed))
	}
	if len(lines) == 0 {
		return nil
	}
	return s.Out.Text(strings.Join(lines, "\n"))
}

// plainLog removes the decoration that would clutter a log once control characters are escaped. A
// progress bar that redraws its line gets a line for each state.
func plainLog(text string) string {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(display.WithoutColors(text))
	return strings.TrimSuffix(text, "\n")
}

func hasLog(j *pb.Job) bool {
	return slices.ContainsFunc(j.GetAttempts(),
		func(x *pb.Attempt) bool { return x.GetLogBytes() > 0 })
}

func attemptName(x *pb.Attempt) string { return cli.Decimal(int64(x.GetNumber())) }

func outcomeText(x *pb.Attempt) string {
	return output.Enum(x.GetOutcome(), "ATTEMPT_OUTCOME_")
}

func attemptHeading(a *cli.App, x *pb.Attempt) string {
	text := fmt.Sprintf("Attempt %d: %s after %s", x.GetNumber(), outcomeText(x),
		output.ProtoDuration(x.GetDuration()))
	if x.GetWorker() != "" {
		text += " on " + output.Safe(x.GetWorker())
	}
	if x.GetStartTime() != nil {
		text += ", started " + a.TimeWithAge(x.GetStartTime())
	}
	return text
}

func attemptView(a *cli.App) output.View[*pb.Attempt] {
	return output.NewView(attemptName, func(x *pb.Attempt, f *output.Fields) {
		log := output.None
		if x.GetLogBytes() > 0 {
			log = output.Bytes(int64(x.GetLogBytes()))
		} else if x.GetLogDropped() {
			log = "dropped"
		}

		failed, _, _ := strings.Cut(plainLog(strings.TrimSpace(x.GetError())), "\n")
		f.Column("ATTEMPT", attemptName(x))
		f.Column("OUTCOME", outcomeText(x))
		f.Column("STARTED", a.Age(x.GetStartTime()))
		f.Column("DURATION", output.ProtoDuration(x.GetDuration()))
		f.Column("WORKER", x.GetWorker())
		f.Column("LOG", log)
		f.Column("ERROR", output.Cut(output.Safe(failed), 60))
	})
}

// addAttempts ends job get with a table of the attempts. The lines above it already describe a
// single attempt that succeeded or is running.
func addAttempts(s *cli.Session, desc *output.Fields, j *pb.Job) {
	all := j.GetAttempts()
	plain := len(all) == 1 && all[0].GetOutcome() <= pb.AttemptOutcome_ATTEMPT_OUTCOME_SUCCEEDED
	if len(all) > 0 && (!plain || s.Out.Wide()) {
		desc.Append(output.TableOf(attemptView(s.App), all))
	}
}
