package statuscmd

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/dump"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

func debugCommand(a *cli.App) *cobra.Command {
	return cli.Group("debug", "Collect diagnostics",
		"Collect the information needed to investigate a problem without access to the cluster.",
		"  fairlead debug bundle", debugBundleCommand(a))
}

func debugBundleCommand(a *cli.App) *cobra.Command {
	var path string
	cpu := cli.NewDuration(5 * time.Second)
	cmd := a.AdminCommand(cli.Spec{
		Use: "bundle", Short: "Write a support bundle with state, logs and profiles",
		Long: `Write a .tar.gz file with the state of the control plane and of each cell, recent
events, and each agent's configuration, recent log lines and profiles. The command first lists
what it will collect. Only you can read the file, and nothing is uploaded.

The bundle masks secrets and contains no payloads or results. It does contain tenant and operation
names, addresses and frequent error messages, so review it before you share it.

Anything that is unavailable, such as data from an agent that is down, is reported and omitted.

Requires an API key with the admin and operate scopes.`,
		Example: "  fairlead debug bundle --dry-run\n  fairlead debug bundle --out night.tar.gz",
		DryRun:  "list the contents without collecting them",
		Run: func(ctx context.Context, s *cli.Session) error {
			if err := dump.CheckCPU("--cpu", cpu.Value); err != nil {
				return err
			}
			name := "fairlead-debug-" + s.Now().UTC().Format("20060102-150405")
			b := &bundle{name: name, made: s.Now(), cpu: cpu.Value}
			if err := b.plan(ctx, s); err != nil {
				return err
			}
			if s.Out.Human() {
				if err := b.list(s.Out.Out); err != nil {
					return err
				}
			}
			if !s.DryRun {
				b.File = cmp.Or(path, name+".tar.gz")
				if cpu.Value > 0 {
					s.Notef("Collecting. The profiles take %v.", cpu.Value)
				}
				write := func(w io.Writer) error { return b.write(ctx, w) }
				if err := cli.WriteFileAtomic(b.File, 0o600, write); err != nil {
					return err
				}
			}
			return reportBundle(s, b)
		},
	})
	cmd.Flags().StringVar(&path, "out", "", "`file` to write (default fairlead-debug-TIME.tar.gz)")
	cmd.Flags().Var(cpu, "cpu", "duration of each agent's CPU profile; 0 disables it")
	return cmd
}

func reportBundle(s *cli.Session, b *bundle) error {
	for _, part := range b.Parts {
		if part.Problem != "" {
			s.Notef("Warning: %s is missing: %s", output.Safe(part.Path), output.Safe(part.Problem))
		}
	}
	switch {
	case !s.Out.Human():
		return s.Out.Value(b.File, b)
	case b.File != "":
		s.Notef("Wrote %s.", output.Safe(b.File))
	}
	return nil
}
