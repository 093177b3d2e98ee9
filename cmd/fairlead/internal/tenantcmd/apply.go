package tenantcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// manifestChunkBytes is how much of a manifest one stream message carries.
	manifestChunkBytes = 512 << 10
	// timePerObject is added to the request's timeout for each object in the manifest.
	timePerObject = 3 * time.Millisecond
	// changesListed limits how many creations, and how many updates, of each kind are listed by
	// default.
	changesListed = 50
)

type applyFlags struct {
	paths              []string
	dryRun, prune, yes bool
}

func applyCommand(a *cli.App) *cobra.Command {
	var f applyFlags
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Apply plans, tenants and other objects from YAML files",
		Long: `Validate the files, show how they differ from the current state, and make the
changes. Applying the same files again changes nothing.

A file lists plans, cells, organizations, tenants, budgets and schedules, or is the output of a
get or list command with -o yaml. An object's plan, organization and settings are set to exactly
what the file says. Display names, placement rules and the fields of a cell keep their values if
the file omits them.

  plans:
    - {id: free, submit_rate: 10, submit_burst: 20}
  tenants:
    - {id: acme, plan: free, submit_rate: 15}

If the files list any plans, --prune deletes all other plans, and likewise for cells and budgets.
Deleting an object that is in use is rejected. Tenants and organizations are never pruned; the
command lists those that the files omit.

Each schedule names its tenant or its plan. If the files list schedules, --prune also deletes the
other schedules of the tenants and plans in the files, including those that an application created.
It names the schedules that it leaves running.`,
		Example: `  fairlead apply -f docs/plans.yaml --dry-run
  fairlead apply -f manifests/ --prune
  fairlead tenant get acme -o yaml | fairlead apply -f -`,
		Args: cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			return applyManifest(cmd.Context(), a, s, f)
		}),
	}
	cmd.Flags().StringArrayVarP(&f.paths, "file", "f", nil,
		"`path` of a file or directory, or - for standard input; repeatable")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false,
		"validate and show the changes without applying them")
	cmd.Flags().BoolVar(&f.prune, "prune", false,
		"delete the plans, cells, budgets and schedules that the files omit")
	cli.YesFlag(cmd, &f.yes)
	return cmd
}

func applyManifest(ctx context.Context, a *cli.App, s *cli.Session, f applyFlags) error {
	if len(f.paths) == 0 {
		return failure.Usagef("specify -f FILE or -f DIRECTORY", "there is nothing to apply")
	}
	m, err := readManifests(ctx, a, f.paths)
	if err != nil {
		return err
	}
	options := &fairleadv1.ApplyManifestRequest{DryRun: true}
	if f.prune {
		options.PruneKinds = m.Kinds
	}
	resp, err := sendManifest(ctx, a, s, m.Objects, options)
	if err != nil {
		return err
	}
	schedules, err := compareSchedules(ctx, a, s, m, f.prune)
	if err != nil {
		return err
	}
	schedules.addTo(resp)
	if f.prune {
		resp.Warnings = append(resp.Warnings, unprunedSchedules(ctx, s, m)...)
	}
	if s.Out.Human() {
		if err := s.Out.Text(differenceText(resp, s.Out.Wide())); err != nil {
			return err
		}
	}
	noteWarnings(a, resp.GetWarnings())
	if f.dryRun {
		a.Notef("Dry run: nothing was changed.")
	} else if len(resp.GetChanges()) > 0 {
		question := "Delete " + display.Plural(resp.GetDeleted(), "object") + "?"
		if err := a.Confirm(ctx, f.yes || resp.GetDeleted() == 0, question); err != nil {
			return err
		}
		options.DryRun, options.Digest = false, resp.GetDigest()
		if resp, err = sendManifest(ctx, a, s, m.Objects, options); err == nil {
			err = applySchedules(ctx, a, s, schedules, resp)
		}
		if err != nil {
			a.Notef("It is safe to run the same command again to apply the remaining changes.")
			return err
		}
		a.Notef("Applied: %d created, %d updated, %d deleted.",
			resp.GetCreated(), resp.GetUpdated(), resp.GetDeleted())
	}
	if s.Out.Human() {
		return nil
	}
	var names []string
	for _, c := range resp.GetChanges() {
		names = append(names, c.GetKind()+"/"+c.GetId())
	}
	return s.Out.Object(strings.Join(names, "\n"), resp)
}

func noteWarnings(a *cli.App, warnings []string) {
	for _, w := range warnings {
		a.Notef("Warning: %s.", w)
	}
}

func sendManifest(
	ctx context.Context, a *cli.App, s *cli.Session, objects []policy.Object,
	options *fairleadv1.ApplyManifestRequest,
) (*fairleadv1.ApplyManifestResponse, error) {
	if len(objects)+len(options.GetPruneKinds()) == 0 && !options.GetShowPolicies() {
		// A manifest with only schedules needs no admin API key.
		return &fairleadv1.ApplyManifestResponse{}, nil
	}
	doing := "Applying "
	if options.GetDryRun() {
		doing = "Checking "
	}
	defer showElapsed(a, doing+display.Plural(len(objects), "object"))()
	send := func(
		ctx context.Context, last *fairleadv1.ApplyManifestRequest,
	) (*fairleadv1.ApplyManifestResponse, error) {
		stream, err := s.Plans.ApplyManifest(ctx)
		if err != nil {
			return nil, cli.InterruptOr(ctx, err)
		}
		// io.EOF means that the server responded early, and its response has the reason.
		if err := sendChunks(stream.Send, objects, last); err != nil && !errors.Is(err, io.EOF) {
			return nil, cli.InterruptOr(ctx, err)
		}
		return stream.CloseAndReceive()
	}
	timeout := s.Timeout + time.Duration(len(objects))*timePerObject
	return cli.CallWithTimeout(ctx, s, timeout, "apply the manifest", send, options)
}

func sendChunks(
	send func(*fairleadv1.ApplyManifestRequest) error, objects []policy.Object,
	last *fairleadv1.ApplyManifestRequest,
) error {
	var piece []*fairleadv1.ManifestObject
	size := 0
	for _, o := range objects {
		m := &fairleadv1.ManifestObject{
			Kind: o.Kind, Id: o.ID, Fields: o.Fields, File: o.File, Line: int32(o.Line),
		}
		piece, size = append(piece, m), size+proto.Size(m)
		if size >= manifestChunkBytes {
			if err := send(&fairleadv1.ApplyManifestRequest{Objects: piece}); err != nil {
				return err
			}
			piece, size = nil, 0
		}
	}
	last.Objects, last.Complete = piece, true
	return send(last)
}

// showElapsed shows an activity and its elapsed time until end is called.
func showElapsed(a *cli.App, doing string) (end func()) {
	bar, stop := a.NewProgress(), make(chan struct{})
	go func() {
		for tick := time.Tick(time.Second); ; {
			select {
			case <-tick:
				bar.Updatef("%s: %v", doing, a.Now().Sub(bar.Start).Round(time.Second))
			case <-stop:
				return
			}
		}
	}()
	return func() {
		stop <- struct{}{}
		bar.End()
	}
}

func differenceText(r *fairleadv1.ApplyManifestResponse, all bool) string {
	var b strings.Builder
	value := func(text string) string {
		return cmp.Or(output.Safe(strings.ReplaceAll(text, "\n", ", ")), "(not set)")
	}
	signs := map[string]string{"create": "+", "update": "~", "delete": "-"}
	listed := make(map[string]int)
	left := r.GetCreated() + r.GetUpdated() + r.GetDeleted()
	for _, c := range r.GetChanges() {
		group := signs[c.GetAction()] + " " + c.GetKind()
		listed[group]++
		if listed[group] > changesListed && !all && c.GetAction() != "delete" {
			continue
		}
		left--
		fmt.Fprintf(&b, "%s %s\n", group, output.Safe(c.GetId()))
		for _, f := range c.GetFields() {
			text := value(f.GetAfter())
			if c.GetAction() == "update" {
				text = value(f.GetBefore()) + " -> " + text
			}
			fmt.Fprintf(&b, "    %s: %s\n", f.GetName(), text)
		}
	}
	if left > 0 {
		fmt.Fprintf(&b, "... and %d more; -o wide lists up to 1000 of each kind\n", left)
	}
	fmt.Fprintf(&b, "%d to create, %d to update, %d to delete, %d unchanged.",
		r.GetCreated(), r.GetUpdated(), r.GetDeleted(), r.GetUnchanged())
	if n := r.GetTenantsAffected(); n > 0 {
		fmt.Fprintf(&b, " The policy of %s changes.", display.Plural(n, "existing tenant"))
	}
	return b.String()
}
