package root

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

func eachCommand(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, child := range cmd.Commands() {
		eachCommand(child, visit)
	}
}

// Prose and descriptions wrap. Preformatted lines and unbreakable examples may be longer.
func TestHelpWraps(t *testing.T) {
	eachCommand(New(Build{}).Command(), func(cmd *cobra.Command) {
		for _, width := range []int{60, 80, 120} {
			text := help(cmd, fullHelp(cmd), width) + help(cmd, briefHelp(cmd), width)
			for line := range strings.SplitSeq(text, "\n") {
				source := strings.TrimSpace(strings.TrimSuffix(line, "\\"))
				verbatim := strings.TrimLeft(line, " \t") != line &&
					strings.Contains(cmd.Long+cmd.Example+cmd.UseLine(), source)
				if len([]rune(line)) > width && !verbatim && strings.Contains(source, " ") {
					t.Errorf("%s at %d columns: %q", cmd.CommandPath(), width, line)
				}
			}
		}
	})
}

func TestBriefHelpIsShortAndNamesEveryFlag(t *testing.T) {
	const linesMax = 100
	eachCommand(New(Build{}).Command(), func(cmd *cobra.Command) {
		text := help(cmd, briefHelp(cmd), helpWidthDefault)
		if n := strings.Count(text, "\n"); n > linesMax {
			t.Errorf("%s --help has %d lines; list its common flags", cmd.CommandPath(), n)
		}
		cmd.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !slices.Contains(strings.Fields(text), "--"+f.Name) {
				t.Errorf("%s --help does not name --%s", cmd.CommandPath(), f.Name)
			}
		})
	})
}

func TestWrappedExampleKeepsQuotes(t *testing.T) {
	got := wrapExample(`  fairlead worker --exec 'wc --bytes | tr --delete x' --slots 4`, 40)
	want := "  fairlead worker \\\n      --exec 'wc --bytes | tr --delete x' \\\n      --slots 4\n"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// The common flags of every command exist, and no section of flags is long.
func TestHelpGroups(t *testing.T) {
	exists := map[string]bool{}
	eachCommand(New(Build{}).Command(), func(cmd *cobra.Command) {
		for _, section := range cli.Sections(cmd, cli.FlagSections) {
			for _, name := range section.Names {
				exists[name] = exists[name] || cmd.Flag(name) != nil
			}
		}
		for _, s := range flagSections(cmd) {
			if len(s.rows) > sectionRowsMax {
				t.Errorf("%s: %q has %d flags; group them", cmd.CommandPath(), s.title, len(s.rows))
			}
		}
	})
	for name, ok := range exists {
		if !ok {
			t.Errorf("a section lists --%s, which none of its commands has", name)
		}
	}
}

func TestCommandAliasesAreUnambiguous(t *testing.T) {
	eachCommand(New(Build{}).Command(), func(parent *cobra.Command) {
		seen := map[string]bool{}
		for _, cmd := range parent.Commands() {
			for _, name := range append([]string{cmd.Name()}, cmd.Aliases...) {
				if seen[name] {
					t.Errorf("%s has two commands named %s", parent.CommandPath(), name)
				}
				seen[name] = true
			}
		}
	})
}
