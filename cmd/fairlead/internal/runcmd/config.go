package runcmd

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// ConfigCommand returns fairlead config.
func ConfigCommand(a *cli.App) *cobra.Command {
	return cli.Group("config", "Validate the configuration",
		`The configuration says how to reach the server and how local processes behave. Tenants
and API keys are stored on the server, not in the configuration.

Flags take precedence over FAIRLEAD_* environment variables, which take precedence over the
configuration file.`,
		"  fairlead config validate -o wide", configValidateCommand(a))
}

func configValidateCommand(a *cli.App) *cobra.Command {
	return a.Command(cli.Spec{
		Use: "validate [FILE]", Short: "Validate and print the configuration",
		Long: `Load the configuration as the other commands do, and report every error with its
key and source. Then print the effective values, with secrets masked. -o wide adds the source of
each value and the limits derived from this machine's memory.

FILE replaces the usual lookup: --config, FAIRLEAD_CONFIG, ./fairlead.yaml, and
fairlead/config.yaml in the user's configuration directory. If FILE is a policy file, it is
validated as input for --policy.

If any agent setting is present, the agent's configuration must be complete. Pass values that you
normally give as flags through the environment, such as FAIRLEAD_AGENT_NAME for --name.`,
		Example: "  fairlead config validate\n  fairlead config validate ./fairlead.yaml -o wide\n" +
			"  FAIRLEAD_AGENT_NAME=cell-a-1 fairlead config validate /etc/fairlead/agent.yaml",
		Complete: cli.CompleteWordsAndFiles(),
		RunE: func(cmd *cobra.Command, args []string) error {
			file := a.ConfigFile
			if len(args) > 0 {
				file = args[0]
			}
			if len(args) > 0 && config.IsPolicy(file) {
				if _, faults := (agentconfig.Dev{Policy: file}).ReadPolicy(); len(faults) > 0 {
					return &setting.FaultsError{Faults: faults}
				}
				a.Notef("The policy %s is valid. Use it with --policy, dev.policy or agent.policy.",
					output.Safe(file))
				return nil
			}
			l, err := a.ReadConfig(cmd, file)
			if err != nil {
				return err
			}
			warnOfVariables(a)
			c := l.Config
			err = l.Check(c.Client.Validate(), c.Worker.Validate(), c.Dev.Validate(), agentFaults(l),
				l.TracingFaults(), c.Outbox.Validate(), c.Server.Validate())
			if err != nil {
				return err
			}
			if l.Uses("worker") {
				for _, f := range c.Worker.Missing(nil) {
					a.Notef("Note: for the worker command, %s", f)
				}
			}
			return printSettings(a, a.Printer(l), l)
		},
	})
}

// agentFaults returns the errors that fairlead agent would report, if any agent key is set.
func agentFaults(l *config.Loaded) []setting.Fault {
	if !l.Uses("agent") {
		return nil
	}
	faults := l.Config.Agent.Validate()
	for i := range faults {
		if f := &faults[i]; l.Source(f.Key) == "" && f.Source == "" && f.Key != "" {
			f.Remedy += "; if you normally pass it as a flag, set " + setting.Key{Path: f.Key}.Env() +
				" for this check"
		}
	}
	return faults
}

// warnOfVariables warns about environment variables that look like settings but are not, because a
// typo there would otherwise go unnoticed.
func warnOfVariables(a *cli.App) {
	known := append([]string{config.EnvFile}, cli.TextsOf(config.Keys(), setting.Key.Env)...)

	// ReadConfig has already warned about the variables that name a section.
	expected := append(cli.TextsOf(config.SectionVariables(), setting.Key.Env), known...)
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		if !strings.HasPrefix(name, setting.EnvPrefix+"_") || slices.Contains(expected, name) {
			continue
		}
		hint := ""
		if near, ok := document.Nearest(name, known); ok {
			hint = ": did you mean " + near + "?"
		}
		a.Notef("Warning: the variable %s is not a configuration setting%s", name, hint)
	}
}

// settingView is one key in the machine-readable formats.
type settingView struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"`
	// Effective is the value on this machine of a limit that is derived from its memory.
	Effective string `json:"effective,omitempty"`
}

func printSettings(a *cli.App, p *output.Printer, l *config.Loaded) error {
	var views []settingView
	var keys []string
	table := output.NewTable("KEY", "VALUE", "[SOURCE]")
	derived := map[string]agent.DerivedLimit{}
	for section, limits := range map[string]agentconfig.Limits{
		"agent.limits.": l.Config.Agent.Limits, "dev.limits.": l.Config.Dev.Limits,
		"server.limits.": l.Config.Server.Limits,
	} {
		for _, d := range agent.DerivedLimits(limits) {
			derived[section+d.Key] = d
		}
	}

	for _, s := range l.Settings() {
		v := settingView{Key: s.Key, Value: s.Value, Source: cmp.Or(s.Source, "default")}
		if d, ok := derived[s.Key]; ok {
			v.Effective = output.Bytes(d.Bytes)
			if d.Bytes == 0 {
				v.Effective = cli.Decimal(d.Number)
			}
			v.Source += ", " + d.From
		}

		views = append(views, v)
		keys = append(keys, v.Key)
		table.Add(v.Key, cmp.Or(v.Effective, v.Value), v.Source)
	}

	if err := p.Items(keys, views, table); err != nil {
		return err
	}

	if l.File == "" {
		a.Notef("The configuration is valid; no file was read.")
	} else {
		a.Notef("The configuration is valid; %s was read.", l.File)
	}
	return nil
}
