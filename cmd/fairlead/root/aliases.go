package root

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// annotationAliases lists the other names of a flag, which help shows.
const annotationAliases = "aliases"

// OtherNames returns the aliases of a flag.
func OtherNames(f *pflag.Flag) []string { return slices.Clone(f.Annotations[annotationAliases]) }

// flagAlias gives a flag a second name in every command that has the flag.
type flagAlias struct{ name, other string }

// flagAliases returns the other names that people try for a flag.
func flagAliases() []flagAlias {
	return []flagAlias{
		{"submitted-after", "since"},
		{"submitted-before", "until"},
		{"organization", "org"},
		{"webhook", "callback"},
		{"webhook-secret-file", "callback-secret-file"},
		{"webhook-second-secret-file", "callback-second-secret-file"},
		{"webhook-authorization-file", "callback-authorization-file"},
		{"hand", "shard-size"},
		{"refuse", "reject"},
		{"why", "reason"},
		{"timezone", "time-zone"},
		{"time-zone", "timezone"},
	}
}

// commandAliases returns the other names that people try for a command.
func commandAliases(name string) []string {
	switch name {
	case "list":
		return []string{"ls"}
	case "get":
		return []string{"show"}
	case "show":
		return []string{"get"}
	case "delete":
		return []string{"rm"}
	case "metrics":
		return []string{"measures"}
	case "slo":
		return []string{"slos", "objective", "objectives"}
	case "batch":
		return []string{"batches"}
	case "job", "worker", "tenant", "key", "schedule", "plan", "organization", "budget", "cell",
		"problem":
		return []string{name + "s"}
	default:
		return nil
	}
}

// commandName returns a command's path without the program's name, such as "job submit".
func commandName(cmd *cobra.Command) string {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	return name
}

// addAliases applies the tables of this file, and the short forms of values, to the commands below
// parent.
func addAliases(parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		cmd.Aliases = append(cmd.Aliases, commandAliases(cmd.Name())...)
		addFlagAliases(cmd)
		addShortForms(cmd)
		addAliases(cmd)
	}
}

func addFlagAliases(cmd *cobra.Command) {
	flags, canonical := cmd.Flags(), map[string]string{}
	for _, alias := range flagAliases() {
		if f := flags.Lookup(alias.name); f != nil {
			canonical[alias.other] = alias.name
			names := append(OtherNames(f), alias.other)
			cli.Must(flags.SetAnnotation(f.Name, annotationAliases, names))
		}
	}
	if len(canonical) == 0 {
		return
	}

	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if to, ok := canonical[name]; ok {
			name = to
		}
		return pflag.NormalizedName(name)
	})
}
