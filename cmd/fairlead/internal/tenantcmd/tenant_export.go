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
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func tenantExportCommand(a *cli.App) *cobra.Command {
	var path string
	var force bool
	cmd := a.AdminCommand(cli.Spec{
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
		Check: func(_ *cobra.Command, args []string) error {
			return errors.Join(cli.CheckTenant("TENANT", args[0]), cli.CheckNewFile(path, force))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			id := s.Target
			id.Tenant = s.Arg
			x := &export{admin: s, tenant: s.Arg, counts: map[string]int64{}}
			var err error
			if x.own, err = s.DialTarget(s.Config, id); err != nil {
				return err
			}
			err = s.SaveFile(path, "the export",
				func(to io.Writer) error { return x.write(ctx, to) })
			if err == nil {
				s.Notef("Exported %s: %s.", output.Safe(x.tenant), x.summary())
			}
			return err
		},
	})
	cmd.Flags().StringVar(&path, "out", "-",
		"`file` to write, readable only by its owner; - for standard output")
	cmd.Flags().BoolVar(&force, "force", false, "overwrite an existing file")
	return cmd
}

// export holds the state of one run of fairlead tenant export.
type export struct {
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
	x.to, x.bar = bufio.NewWriter(to), x.admin.NewProgress()
	defer x.bar.End()
	parts := []func(context.Context) error{x.settings, x.keys, x.schedules, x.batches, x.jobs}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			return err
		}
	}
	const end = `{"end":{"time":%q,"keys":%d,"schedules":%d,"batches":%d,"jobs":%d}}` + "\n"
	n, _ := fmt.Fprintf(x.to, end, cli.UTCText(x.admin.Now()), // Flush reports any error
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

// exportPages writes a list page by page. fetch must send req.
func exportPages[T proto.Message, P cli.Page](
	x *export, kind string, req cli.PageRequest, items func(P) []T, fetch func() (P, error),
) error {
	for page, err := range cli.Pages(req, fetch) {
		if err != nil {
			return err
		}
		for _, item := range items(page) {
			if err := x.line(kind, item); err != nil {
				return err
			}
		}
		x.bar.Updatef("Exporting %s: %s", x.tenant, x.summary())
	}
	return nil
}

func (x *export) settings(ctx context.Context) error {
	req := &pb.GetTenantRequest{Id: x.tenant}
	resp, err := cli.Call(ctx, x.admin, "export the tenant "+x.tenant, x.admin.Tenants.GetTenant, req)
	if err != nil {
		return err
	}
	return x.line("tenant", resp.GetTenant())
}

func (x *export) keys(ctx context.Context) error {
	req := &pb.ListKeysRequest{Tenant: x.tenant, PageSize: cli.PageSizeMax}
	return exportPages(x, "key", req, (*pb.ListKeysResponse).GetKeys,
		func() (*pb.ListKeysResponse, error) {
			return cli.Call(ctx, x.admin, "export the keys of "+x.tenant, x.admin.Keys.ListKeys,
				req)
		})
}

func (x *export) batches(ctx context.Context) error {
	doing := "export the batches of " + x.tenant
	for _, class := range []pb.Class{pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH} {
		req := &pb.ListBatchesRequest{Class: class, PageSize: cli.PageSizeMax}
		err := exportPages(x, "batch", req, (*pb.ListBatchesResponse).GetBatches,
			func() (*pb.ListBatchesResponse, error) {
				return cli.CallWithRetry(ctx, x.own, offboardingOutageMax, true, doing,
					x.own.Batches.ListBatches, req)
			})
		if err != nil {
			return err
		}
	}
	return nil
}

func (x *export) jobs(ctx context.Context) error {
	doing := "export the jobs of " + x.tenant
	req := &pb.ListJobsRequest{Whole: true, PageSize: cli.PageSizeMax}
	return exportPages(x, "job", req, (*pb.ListJobsResponse).GetJobs,
		func() (*pb.ListJobsResponse, error) {
			resp, err := cli.CallWithRetry(ctx, x.own, offboardingOutageMax, true, doing,
				x.own.Jobs.ListJobs, req)
			if err == nil && !resp.GetWhole() {
				err = failure.New(failure.Refused, "cannot "+doing).
					Because("the cell lists jobs without their payloads").
					Fix("upgrade the cell to this release")
			}
			return resp, err
		})
}

func (x *export) schedules(ctx context.Context) error {
	doing := "export the schedules of " + x.tenant
	req := &pb.ListSchedulesRequest{PageSize: cli.PageSizeMax}
	return exportPages(x, "schedule", req, (*pb.ListSchedulesResponse).GetSchedules,
		func() (*pb.ListSchedulesResponse, error) {
			return cli.CallWithRetry(ctx, x.own, offboardingOutageMax, true, doing,
				x.own.Schedules.ListSchedules, req)
		})
}
