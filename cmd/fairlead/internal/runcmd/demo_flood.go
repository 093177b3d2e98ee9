package runcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	floodOperation, floodTenant = "echo", "hooli"
	// Each quiet tenant requests floodQuietShare of the slots. That is less than a fair share, but
	// together more than the headroom for short jobs. Their jobs are floodLengthRatio times shorter
	// than hooli's, and arrive in floodWaves waves per hooli job. Between waves, hooli takes the
	// idle slots.
	floodQuietShare, floodLengthRatio, floodWaves = 0.2, 20, 5
	floodJobs                                     = 500
)

var floodQuiet = []string{"acme", "initech"}

func demoFloodCommand(a *cli.App) *cobra.Command {
	lasts, job := cli.NewDuration(10*time.Minute), cli.NewDuration(20*time.Second)
	cmd := a.CellCommand(cli.Spec{
		Use: "flood", Short: "Cause a practice incident in a test cluster",
		Long: `Cause an incident on a running server. The tenant hooli fills a cell with long
jobs, while acme and initech keep submitting short jobs that soon start late. Find the incident
with "fairlead status" or the console, and resolve it with a mitigation that "fairlead incident"
simulates. Do not run this command in production.

The command creates the three tenants if needed, and cancels its jobs when it ends. It requires an
API key with the admin scope and a running worker:

  fairlead worker --operation echo --echo --slots 8`,
		Example: "  fairlead demo flood\n  fairlead demo flood --cell cell-a --for 2m",
		Cell:    "`cell` to flood, if there are several",
		Check: func(*cobra.Command, []string) error {
			if lasts.Value < time.Second || job.Value < time.Second || job.Value > time.Minute {
				return failure.Usagef("use at least 1s for --for, and 1s to 1m for --job",
					"--for is %v and --job is %v", lasts.Value, job.Value)
			}
			return nil
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			f := &flood{
				admin: s, job: job.Value, duration: lasts.Value,
				senders: map[string]*cli.Session{},
			}
			if err := f.prepare(ctx); err != nil {
				return err
			}
			return f.run(ctx)
		},
	})
	cmd.Flags().Var(lasts, "for", "duration of the flood")
	cmd.Flags().Var(job, "job", "duration of each of hooli's jobs")
	return cmd
}

// flood holds the state of one run of fairlead demo flood.
type flood struct {
	admin         *cli.Session
	senders       map[string]*cli.Session // by tenant
	job, duration time.Duration
	slots         int64
	pinned        bool // whether this run pinned hooli to the cell
}

func (f *flood) prepare(ctx context.Context) error {
	s := f.admin
	st, err := cli.Call(ctx, s, "get the status", s.Status.GetStatus, &pb.GetStatusRequest{})
	if cli.NeedsCell(err) {
		return failure.Usagef("select one with --cell", "the cluster has several cells")
	} else if err != nil {
		return err
	}

	for _, w := range st.GetWorkers() {
		if !w.GetGone() && slices.Contains(w.GetOperations(), floodOperation) {
			f.slots += w.GetSlots()
		}
	}

	if f.slots == 0 {
		return failure.Newf(failure.Failed, "no worker of %s runs the operation echo",
			st.GetCell()).
			Fix("start one: fairlead worker --operation echo --echo --slots 8")
	}

	for _, id := range append([]string{floodTenant}, floodQuiet...) {
		if err := f.ensureTenant(ctx, id, st.GetCell()); err != nil {
			return err
		}
	}
	return nil
}

// ensureTenant creates a tenant if it is missing, and an API key for it.
func (f *flood) ensureTenant(ctx context.Context, id, cellName string) error {
	s := f.admin
	_, err := cli.Call(ctx, s, "create tenant "+id, s.Tenants.CreateTenant,
		&pb.CreateTenantRequest{Id: id, Placement: &pb.PlacementRules{Cell: cellName}})
	if err != nil && connect.CodeOf(err) != connect.CodeAlreadyExists {
		return err
	}

	f.pinned = f.pinned || (err == nil && id == floodTenant)
	key, err := cli.Call(ctx, s, "create a key", s.Keys.CreateKey, &pb.CreateKeyRequest{
		Tenant: id, Scopes: []pb.Scope{pb.Scope_SCOPE_SUBMIT}, Description: "fairlead demo flood",
		Lifetime: durationpb.New(f.duration + time.Minute),
	})
	if err == nil {
		f.senders[id], err = f.admin.DialTarget(s.Config,
			cli.Target{Addr: s.Target.Addr, Token: key.GetSecret(), KeyName: "the flood's API key"})
	}
	return err
}

func (f *flood) run(ctx context.Context) (err error) {
	// Clean up even after Ctrl-C.
	defer func() { err = errors.Join(err, f.cleanUp(context.WithoutCancel(ctx))) }()
	short := f.job / floodLengthRatio
	if err := f.submit(ctx, floodTenant, pb.Class_CLASS_BATCH, f.job, floodJobs); err != nil {
		return err
	}

	// The tenant was pinned only to place it here, and an operator may want to migrate it.
	if f.pinned {
		_, err := cli.Call(ctx, f.admin, "unpin hooli from its cell", f.admin.Tenants.UpdateTenant,
			&pb.UpdateTenantRequest{Id: floodTenant, Placement: &pb.PlacementRules{}})
		if err != nil {
			return err
		}
	}

	f.admin.Notef("hooli submitted %d jobs of %v each; acme and initech keep submitting for %v. "+
		"Press Ctrl-C to stop.",
		floodJobs, f.job, f.duration)
	f.admin.Hintf("in another terminal, run: %s", f.admin.Suggest("status"))
	due := min(floodJobs, max(1, int64(floodQuietShare*floodLengthRatio/floodWaves*float64(f.slots))))
	for began, at := time.Now(), short; at < f.duration; at += f.job / floodWaves {
		if err := client.Pause(ctx, time.Until(began.Add(at))); err != nil {
			return err
		}
		for _, id := range floodQuiet {
			if err := f.submit(ctx, id, pb.Class_CLASS_INTERACTIVE, short, due); err != nil {
				return err
			}
		}
	}
	return nil
}

// submit ignores rejections of individual jobs, which may be the effect of a mitigation.
func (f *flood) submit(
	ctx context.Context, tenant string, class pb.Class, run time.Duration, jobs int64,
) error {
	spec := &pb.JobSpec{
		Operation: floodOperation, Class: class,
		Labels: map[string]string{"demo": "flood", echoDelayLabel: fmt.Sprint(run)},
	}
	req := &pb.SubmitBatchRequest{Jobs: slices.Repeat([]*pb.JobSpec{spec}, int(jobs))}
	for began, s := time.Now(), f.senders[tenant]; ; {
		_, err := cli.Call(ctx, s, "submit jobs", s.Jobs.SubmitBatch, req)
		// A new API key or tenant takes a moment to reach the gateway and the cell.
		if err == nil || time.Since(began) > cli.RetryWindow || client.Pause(ctx, cli.RetryDelayMax) != nil {
			return err
		}
	}
}

// cleanUp cancels hooli's jobs. The API keys expire on their own.
func (f *flood) cleanUp(ctx context.Context) error {
	s := f.senders[floodTenant]
	req := &pb.CancelJobsRequest{Filter: &pb.JobFilter{Labels: map[string]string{"demo": "flood"}}}
	for _, err := range cli.CallPages(ctx, s, "cancel the flood", s.Jobs.CancelJobs, req) {
		if err != nil {
			return err
		}
	}
	return nil
}
