package jobcmd

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func scheduleRunCommand(a *cli.App) *cobra.Command {
	var force, wait bool
	cmd := a.TenantCommand(cli.Spec{
		Use: "run SCHEDULE", Short: "Submit a schedule's job now",
		Long: `Submit a schedule's job now, even if the schedule is paused. Its fire times do not
change. If the overlap policy is skip or queue, the request is rejected while an earlier job is
unfinished.`,
		Example:  "  fairlead schedule run nightly --wait\n  fairlead schedule run nightly --force",
		Complete: completeSchedule(a),
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.CallWithRetry(ctx, s, s.Timeout, false, "run the schedule "+s.Arg,
				s.Schedules.RunSchedule,
				&pb.RunScheduleRequest{Id: s.Arg, Force: force, RequestId: newKey()})
			if err != nil {
				return err
			}

			job := resp.GetJobId()
			if wait {
				s.Notef("Accepted job %s.", job)
				return waitAll(ctx, s, []string{job})
			}
			defer s.Hintf("%s", s.Suggest("job wait", job))

			return s.Out.Resultf(job, resp, "%s", output.Safe(job))
		},
	})
	cmd.Flags().BoolVar(&force, "force", false, "submit the job even if an earlier job is unfinished")
	cmd.Flags().BoolVar(&wait, "wait", false,
		"wait until the job finishes; the exit code reflects its final state")
	return cmd
}

type backfillFlags struct {
	from, to                  string
	again, stop, dryRun, wait bool
}

func scheduleBackfillCommand(a *cli.App) *cobra.Command {
	var f backfillFlags
	cmd := a.TenantCommand(cli.Spec{
		Use: "backfill SCHEDULE --from TIME", Short: "Submit jobs for past fire times",
		Long: `Submit a job for each past fire time that did not get one, oldest first. This
covers times that were missed or skipped, and times during a pause or before the schedule existed.
The backfill runs on the server. Each job waits for the previous one, unless the overlap policy is
allow.

Times without an offset are in the schedule's time zone. Both ends of the range are included.`,
		Example: `  fairlead schedule backfill nightly --from -7d --dry-run
  fairlead schedule backfill nightly --from 2026-03-01 --to 2026-03-31 --again --wait
  fairlead schedule backfill nightly --stop`,
		Complete: completeSchedule(a),
		Run: func(ctx context.Context, s *cli.Session) error {
			for _, flag := range []string{"from", "to", "again", "dry-run", "wait"} {
				if err := cli.Exclusive(s.Cmd, "stop", flag); err != nil {
					return err
				}
			}
			if f.from == "" && !f.stop {
				return failure.Usagef("specify --from 2026-03-01 or --from -7d",
					"the backfill requires a start time")
			}
			return backfill(ctx, s, s.Arg, f)
		},
	})
	flags := cmd.Flags()
	flags.StringVar(&f.from, "from", "",
		"start of the range: a `time` such as 2026-03-01, or -7d from now")
	flags.StringVar(&f.to, "to", "", "end `time` of the range; a date includes that day (default now)")
	flags.BoolVar(&f.again, "again", false, "include fire times that already had a job")
	flags.BoolVar(&f.stop, "stop", false, "stop the backfill in progress")
	flags.BoolVar(&f.dryRun, "dry-run", false, "count the fire times without changing anything")
	flags.BoolVar(&f.wait, "wait", false, "show progress until all jobs are submitted")
	return cmd
}

func backfill(ctx context.Context, s *cli.Session, id string, f backfillFlags) error {
	x, err := getSchedule(ctx, s, id)
	if err != nil {
		return err
	}

	zone := zoneOf(x.GetSpec())
	start, badStart := parseScheduleTime("--from", cmp.Or(f.from, tenancy.None), zone, s.Now())
	end, badEnd := parseScheduleEnd("--to", cmp.Or(f.to, tenancy.None), zone, s.Now())
	if err := errors.Join(badStart, badEnd); err != nil {
		return err
	}

	resp, err := cli.CallWithRetry(ctx, s, s.Timeout, true, "backfill the schedule "+id,
		s.Schedules.BackfillSchedule, &pb.BackfillScheduleRequest{
			Id: id, StartTime: start, EndTime: end, Again: f.again, Stop: f.stop, DryRun: f.dryRun,
			RequestId: newKey(),
		})
	if err != nil {
		return err
	}

	switch b := resp.GetBackfill(); {
	case f.stop:
		s.Notef("No backfill of %s is in progress.", id)
	case b.GetTotal() == 0 && !f.again:
		s.Notef("That range has no fire time without a job. Use --again to include any that had one.")
	case f.dryRun:
		s.Notef("Dry run: nothing was changed.")
	case f.wait:
		if resp.Backfill, err = followBackfill(ctx, s, id, b); err != nil {
			s.Notef("The backfill continues. Check it with: %s", s.Suggest("schedule get", id))
			return err
		}
	default:
		defer s.Hintf("%s", s.Suggest("schedule get", id))
	}
	return s.Out.Resultf(id, resp, "%s", backfillText(resp.GetBackfill(), zone))
}

func followBackfill(
	ctx context.Context, s *cli.Session, id string, b *pb.ScheduleBackfill,
) (*pb.ScheduleBackfill, error) {
	const interval = 250 * time.Millisecond
	bar := s.NewProgress()
	defer bar.End()

	if b.GetNextTime() == nil {
		return b, nil
	}

	err := cli.Poll{Interval: interval}.Until(ctx, func() (bool, error) {
		resp, err := cli.CallWithRetry(ctx, s, s.Timeout, true, "get the schedule "+id,
			s.Schedules.GetSchedule,
			&pb.GetScheduleRequest{Id: id})
		if err != nil {
			return false, err
		}

		x := resp.GetSchedule()
		b = x.GetStatus().GetBackfill()
		bar.Updatef("Backfill: %s. %s", backfillText(b, zoneOf(x.GetSpec())), waitingText(x.GetStatus()))
		return b.GetNextTime() == nil, nil
	})
	return b, err
}
