package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// pausedPart is the part of a tenant's work that pause and resume are about.
type pausedPart struct {
	class     *enumValue
	operation string
}

func (f *pausedPart) add(cmd *cobra.Command) {
	f.class = newEnum("", config.ClassNames())
	cmd.Flags().Var(f.class, "class", "only jobs of this class: "+strings.Join(config.ClassNames(), ", "))
	cmd.Flags().StringVar(&f.operation, "operation", "", "only jobs of this `operation`")
}

func (f *pausedPart) check(cmd *cobra.Command, tenant string) error {
	_, err := cell.ParseTenantID("TENANT", tenant)
	if cmd.Flags().Changed("operation") {
		err = errors.Join(err, cell.CheckID("--operation", f.operation))
	}
	return err
}

func (a *app) tenantPauseCommand() *cobra.Command {
	var part pausedPart
	var refuse bool
	cmd := &cobra.Command{
		Use: "pause TENANT", Short: "Stop a tenant's work: nothing new of it starts",
		Long: `Pause stops a tenant's work within a second, or only a class or an operation of it. What runs goes on; what waits keeps its place, and its
deadline. New jobs are accepted and wait too, unless --refuse is given: then whoever submits is told that an operator has paused it.

A pause holds until fairlead tenant resume, over restarts and moves to another cell. Pausing twice changes nothing; a pause that refuses new jobs
goes on to when it is repeated without --refuse. It needs a key with the scope operate or admin.`,
		Example: `  fairlead tenant pause acme
  fairlead tenant pause acme --operation invoice.export
  fairlead tenant pause acme --class batch --refuse`,
		Args:    arguments(false, "TENANT"),
		PreRunE: func(cmd *cobra.Command, args []string) error { return part.check(cmd, args[0]) },
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			req := &fairleadv1.PauseTenantRequest{Id: args[0], Class: classOf(part.class.value), Operation: part.operation, Refuse: refuse}
			resp, err := call(cmd.Context(), s, "pause the tenant "+args[0], s.tenants.PauseTenant, req)
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				a.sayf("It was paused so before.")
			}
			if part.operation != "" {
				a.doubtOperation(cmd.Context(), s, req)
			}
			if err := a.printTenant(s.out, resp.GetTenant()); err != nil {
				return err
			}
			p := cell.Pause{Class: cell.Class(req.GetClass()), Operation: cell.Operation(part.operation)} // the numbers are the same
			a.next("%s", p.Resume(cell.TenantID(args[0])))
			return nil
		}),
	}
	part.add(cmd)
	cmd.Flags().BoolVar(&refuse, "refuse", false, "accept no new jobs of it either")
	return cmd
}

// doubtOperation says so when the tenant has no job of the operation that was paused: its name may be
// misspelt, and what was to be stopped goes on. Where that cannot be asked, it says nothing.
func (a *app) doubtOperation(ctx context.Context, s *session, req *fairleadv1.PauseTenantRequest) {
	ctx, cancel := context.WithTimeout(ctx, cellAnswer)
	defer cancel()
	ctx = forTenant(ctx, cell.TenantID(req.GetId()))
	resp, err := s.jobs.ListJobs(ctx, &fairleadv1.ListJobsRequest{
		Operation: req.GetOperation(), Class: req.GetClass(), PageSize: 1,
		States: []fairleadv1.JobState{fairleadv1.JobState_JOB_STATE_DELAYED, fairleadv1.JobState_JOB_STATE_READY, fairleadv1.JobState_JOB_STATE_LEASED},
	})
	if err == nil && len(resp.GetJobs()) == 0 && resp.GetNextPageToken() == "" {
		a.sayf("%s has no such job of %s now: check the operation's name.", output.Safe(req.GetId()), output.Safe(req.GetOperation()))
	}
}

func (a *app) tenantResumeCommand() *cobra.Command {
	var part pausedPart
	var refuse, all bool
	cmd := &cobra.Command{
		Use: "resume TENANT", Short: "Let paused work start again",
		Long: `Resume ends a pause. Give --class and --operation as they were given to fairlead tenant pause: what was paused in other parts stays so, and is
listed. --all ends every pause of the tenant. With --refuse new jobs are accepted again, and the work stays paused.

What has waited starts in its order, at the tenant's usual share: nothing was saved up meanwhile.`,
		Example: `  fairlead tenant resume acme
  fairlead tenant resume acme --operation invoice.export
  fairlead tenant resume acme --all`,
		Args: arguments(false, "TENANT"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if err := part.check(cmd, args[0]); err != nil {
				return err
			}
			if all && (part.class.value != "" || part.operation != "") {
				return failure.Usagef("give one or the other", "--all stands beside --class or --operation")
			}
			return nil
		},
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, args []string, s *session) error {
			req := &fairleadv1.ResumeTenantRequest{
				Id: args[0], Class: classOf(part.class.value), Operation: part.operation, AcceptOnly: refuse, All: all,
			}
			resp, err := call(cmd.Context(), s, "resume the tenant "+args[0], s.tenants.ResumeTenant, req)
			if err != nil {
				return err
			}
			if !resp.GetChanged() {
				a.sayf("That was not paused.")
			}
			for _, p := range resp.GetTenant().GetPauses() {
				left := cell.Pause{Class: cell.Class(p.GetClass()), Operation: cell.Operation(p.GetOperation())}
				a.sayf("Still paused: %s. To resume it: %s", output.Safe(left.What()), output.Safe(left.Resume(cell.TenantID(args[0]))))
			}
			return a.printTenant(s.out, resp.GetTenant())
		}),
	}
	part.add(cmd)
	cmd.Flags().BoolVar(&refuse, "refuse", false, "only accept new jobs again: it stays paused")
	cmd.Flags().BoolVar(&all, "all", false, "end every pause of the tenant")
	return cmd
}

// pausedText says in a word whether a tenant is paused: what is, where that is one part.
func pausedText(ps []*fairleadv1.TenantPause) string {
	if len(ps) == 0 {
		return output.None
	}
	switch p := ps[0]; { // the broadest
	case p.GetClass() == 0 && p.GetOperation() == "":
		return "all"
	case len(ps) > 1:
		return "parts"
	case p.GetOperation() == "":
		return classText(p.GetClass())
	default:
		return output.Safe(p.GetOperation())
	}
}

// pausePairs describes what is paused, a line for each part.
func (a *app) pausePairs(ps []*fairleadv1.TenantPause) []output.Pair {
	var pairs []output.Pair
	for _, p := range ps {
		text := cell.Pause{Class: cell.Class(p.GetClass()), Operation: cell.Operation(p.GetOperation())}.What() + " since " + a.when(p.GetPauseTime())
		if p.GetRefuse() {
			text += ", new jobs refused"
		}
		pairs = append(pairs, output.Pair{Key: "Paused", Value: output.Safe(text)})
	}
	return pairs
}
