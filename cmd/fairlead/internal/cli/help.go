package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// HelpSection is a titled group of subcommands or flags in a command's help.
type HelpSection struct {
	Title string
	Names []string // in the order shown
}

// The annotations in which a command keeps its sections, one per line, as "title:name name".
const (
	CommandSections = "command-sections"
	FlagSections    = "flag-sections"
)

// Titles of sections that several packages use. The manual page generator recognizes a section of
// flags by the last word of its title.
const (
	CommonFlags        = "Common flags"
	ObservabilityFlags = "Observability flags"
)

// AddCommands adds subcommands to parent, and lists them under a title in its help.
func AddCommands(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddCommand(commands...)
	addSection(parent, CommandSections, title, TextsOf(commands, (*cobra.Command).Name))
}

// AddFlags calls declare, and lists the flags that it adds to cmd under a title in the help. A
// later call with the same title extends the section. Help omits the titles from a short list.
func AddFlags(cmd *cobra.Command, title string, declare func()) {
	before := len(declaredFlags(cmd))
	declare()
	addSection(cmd, FlagSections, title, declaredFlags(cmd)[before:])
}

// declaredFlags returns the names of cmd's flags in the order of their declaration.
func declaredFlags(cmd *cobra.Command) (names []string) {
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	flags.SortFlags = true
	return names
}

func addSection(cmd *cobra.Command, kind, title string, names []string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[kind] += title + ":" + strings.Join(names, " ") + "\n"
}

// Sections returns a command's [CommandSections] or [FlagSections] in the order of declaration.
func Sections(cmd *cobra.Command, kind string) (all []HelpSection) {
	for line := range strings.Lines(cmd.Annotations[kind]) {
		title, names, _ := strings.Cut(line, ":")
		i := slices.IndexFunc(all, func(s HelpSection) bool { return s.Title == title })
		if i < 0 {
			i = len(all)
			all = append(all, HelpSection{Title: title})
		}
		all[i].Names = append(all[i].Names, strings.Fields(names)...)
	}
	return all
}
