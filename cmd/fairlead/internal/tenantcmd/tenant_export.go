package tenantcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func tenantExportCommand(a *cli.App) *cobra.Command {
	var path string
	var force bool
	cmd := &cobra.Command{
		Use: "export TENANT", Short: "Export all of a tenant's data as JSON lines",
		Long: `Export a tenant's settings, API keys (without secrets), schedules, batches and all
retained jobs with their payloads and results. Each line is a JSON object with one field, which
names its kind. The last line has the kind "end" and the counts; an export without it is
incomplete.

The tenant keeps running during the export, so each job appears as it was when it was read. For a
final export, run "fairlead tenant pause TENANT --refuse" first.

Requires an API key with the admin scope.`,
		Example: `  fairlead tenant export acme --out acme.jsonl
  fairlead tenant export acme | gzip > acme.jsonl.gz`,
		Args: cli.Arguments(false, "TENANT"),
		PreRunE: func(_ *cobra.Command, args []string) error {
			return errors.Join(cli.CheckTenant("TENANT", args[0]), cli.CheckNewFile(path, force))
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			id := s.Target
			id.Tenant = args[0]
			x := &export{app: a, admin: s, tenant: args[0], counts: map[string]int64{}}
			var err error
			if x.own, err = a.DialTarget(s.Config, id); err != nil {
				return err
			}
			err = a.SaveFile(path, "the export", func(to io.Writer) error { return x.write(cmd.Context(), to) })
			if err == nil {
				a.Notef("Exported %s: %s.", output.Safe(x.tenant), x.summary())
			}
			return err
		}),
	}
	cmd.Flags().StringVar(&path, "out", "-",
		"`file` to write, readable only by its owner; - for standard output")
	cmd.Flags().BoolVar(&force, "force", false, "overwrite an existing file")
	return cmd
}

// export holds the state of one run of fairlead tenant export.
type export struct {
	app    *cli.App
	admin  *cli.Session // for the control plane's data
	own    *cli.Session // acts for the tenant
	tenant string

	to     *bufio.Writer
	bar    *cli.Progress
	buf    []byte
	counts map[string]int64 // lines written, by kind
	bytes  int64
}

func (x *export) summary() string {
	return fmt.Sprintf("%d jobs, %s", x.counts["job"], output.Bytes(x.bytes))
}

func (x *export) write(ctx context.Context, to io.Writer) error {
	x.to, x.bar = bufio.NewWriter(to), x.app.NewProgress()
	defer x.bar.End()
	parts := []func(context.Context) error{x.settings, x.keys, x.schedules, x.batches, x.jobs}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			return err
		}
	}
	const end = `{"end":{"time":%q,"keys":%d,"schedules":%d,"batches":%d,"jobs":%d}}` + "\n"
	n, _ := fmt.Fprintf(x.to, end, cli.UTCText(x.app.Now()), // Flush reports any error
		x.counts["key"], x.counts["schedule"], x.counts["batch"], x.counts["job"])
	x.bytes += int64(n)
	if err := x.to.Flush(); err != nil {
		return fmt.Errorf("writing the export: %w", err)
	}
	return nil
}

func (x *export) line(kind string, m proto.Message) (err error) {
	x.buf = append(append(append(x.buf[:0], `{"`...), kind...), `":`...)
	if x.buf, err = output.AppendMessage(x.buf, m, "", true); err != nil {
		return err
	}
	x.buf = append(x.buf, "}\n"...)
	if _, err := x.to.Write(x.buf); err != nil {
		return fmt.Errorf("writing the export: %w", err)
	}
	x.counts[kind]++
	x.bytes += int64(len(x.buf))
	return nil
}

// exportPages writes a list page by page, until it ends or ctx is done.
func exportPages[T proto.Message](
	ctx context.Context, x *export, kind string, page func(token string) ([]T, string, error),
) error {
	for token := ""; ctx.Err() == nil; {
		items, next, err := page(token)
		if err != nil {
			return err
		}
		for _, item := range items {
			if err := x.line(kind, item); err != nil {
				return err
			}
		}
		x.bar.Updatef("Exporting %s: %s", x.tenant, x.summary())
		token = next
		if token == "" {
			return nil
		}
	}
	return context.Cause(ctx)
}

func (x *export) settings(ctx context.Context) error {
	req := &fairleadv1.GetTenantRequest{Id: x.tenant}
	resp, err := cli.Call(ctx, x.admin, "export the tenant "+x.tenant, x.admin.Tenants.GetTenant, req)
	if err != nil {
		return err
	}
	return x.line("tenant", resp.GetTenant())
}

func (x *export) keys(ctx context.Context) error {
	return exportPages(ctx, x, "key", func(token string) ([]*fairleadv1.Key, string, error) {
		req := &fairleadv1.ListKeysRequest{Tenant: x.tenant, PageSize: cli.PageSizeMax, PageToken: token}
		resp, err := cli.Call(ctx, x.admin, "export the keys of "+x.tenant, x.admin.Keys.ListKeys, req)
		return resp.GetKeys(), resp.GetNextPageToken(), err
	})
}

func (x *export) batches(ctx context.Context) error {
	doing := "export the batches of " + x.tenant
	for _, class := range []fairleadv1.Class{
		fairleadv1.Class_CLASS_INTERACTIVE, fairleadv1.Class_CLASS_BATCH,
	} {
		err := exportPages(ctx, x, "batch", func(token string) ([]*fairleadv1.Batch, string, error) {
			req := &fairleadv1.ListBatchesRequest{Class: class, PageSize: cli.PageSizeMax, PageToken: token}
			resp, err := cli.CallWithRetry(ctx, x.app, x.own, offboardingOutageMax, true, doing,
				x.own.Batches.ListBatches, req)
			return resp.GetBatches(), resp.GetNextPageToken(), err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *export) jobs(ctx context.Context) error {
	doing := "export the jobs of " + x.tenant
	return exportPages(ctx, x, "job", func(token string) ([]*fairleadv1.Job, string, error) {
		req := &fairleadv1.ListJobsRequest{Whole: true, PageSize: cli.PageSizeMax, PageToken: token}
		resp, err := cli.CallWithRetry(ctx, x.app, x.own, offboardingOutageMax, true, doing,
			x.own.Jobs.ListJobs, req)
		if err == nil && !resp.GetWhole() {
			err = &failure.Problem{
				Code: failure.Refused, What: "cannot " + doing,
				Why:    "the cell lists jobs without their payloads",
				Remedy: "upgrade the cell to this release",
			}
		}
		return resp.GetJobs(), resp.GetNextPageToken(), err
	})
}

func (x *export) schedules(ctx context.Context) error {
	doing := "export the schedules of " + x.tenant
	return exportPages(ctx, x, "schedule", func(token string) ([]*fairleadv1.Schedule, string, error) {
		resp, err := cli.CallWithRetry(ctx, x.app, x.own, offboardingOutageMax, true, doing,
			x.own.Schedules.ListSchedules,
			&fairleadv1.ListSchedulesRequest{PageSize: cli.PageSizeMax, PageToken: token})
		return resp.GetSchedules(), resp.GetNextPageToken(), err
	})
}
