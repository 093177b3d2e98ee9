package main

import (
	"cmp"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/dump"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
)

func (a *app) debugCommand() *cobra.Command {
	return group("debug", "Collect what is needed to look into a problem",
		"Debug collects what somebody needs who is to look into a problem without access to the cluster.",
		"  fairlead debug bundle", a.debugBundleCommand())
}

func (a *app) debugBundleCommand() *cobra.Command {
	var path string
	var dryRun bool
	cpu := newDuration(5 * time.Second)
	cmd := &cobra.Command{
		Use: "bundle", Short: "Pack state, configuration, logs, profiles and events into one file",
		Long: `Bundle lists what it is going to collect, and then writes it into one .tar.gz that only you can
read: the state of control and of each cell, recent events, and each agent's configuration, latest
log lines and profiles. It sends nothing anywhere, and needs the scopes admin and operate.

Secrets are masked, and there is no payload or result. Names of tenants and operations, addresses
and the texts of frequent errors are included: look before you pass it on.

What cannot be had, as from an agent that is down, is named and left out; the rest is written.`,
		Example: "  fairlead debug bundle --dry-run\n  fairlead debug bundle --out night.tar.gz",
		Args:    arguments(false),
	}
	cmd.RunE = a.online(roleAdmin, func(cmd *cobra.Command, _ []string, s *session) error {
		if err := dump.CheckCPU("--cpu", cpu.d); err != nil {
			return err
		}
		name := "fairlead-debug-" + a.now().UTC().Format("20060102-150405")
		b := &bundle{name: name, made: a.now(), cpu: cpu.d}
		if err := b.plan(cmd.Context(), s); err != nil {
			return err
		}
		if s.out.Human() {
			if err := b.list(s.out.Out); err != nil {
				return err
			}
		}
		if !dryRun {
			b.File = cmp.Or(path, name+".tar.gz")
			if cpu.d > 0 {
				a.sayf("Collecting; the profiles take %v.", cpu.d)
			}
			write := func(w io.Writer) error { return b.write(cmd.Context(), w) }
			if err := writeWholeAs(b.File, 0o600, write); err != nil {
				return err
			}
		}
		return a.tellBundle(s.out, b)
	})
	cmd.Flags().StringVar(&path, "out", "", "`file` to write (default fairlead-debug-TIME.tar.gz)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only list what it would hold")
	cmd.Flags().Var(cpu, "cpu", "how long to profile each agent's processor time; 0 for not at all")
	return cmd
}

func (a *app) tellBundle(p *output.Printer, b *bundle) error {
	for _, part := range b.Parts {
		if part.Problem != "" {
			a.sayf("Warning: %s is missing: %s", output.Safe(part.Path), output.Safe(part.Problem))
		}
	}
	switch {
	case !p.Human():
		return p.Value(b.File, b)
	case b.File != "":
		a.sayf("Wrote %s.", output.Safe(b.File))
	}
	return nil
}
