package main

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/root"
)

// surfaceFile lists the commands, flags and configuration keys of the last release.
const surfaceFile = "testdata/surface.txt"

var release = flag.Bool("release", false,
	"list the commands, flags and keys of a release: "+surfaceFile)

// surface lists the public interface: commands, flags with their types, and configuration keys.
func surface(top *cobra.Command) []string {
	var all []string
	flags := func(of string) func(*pflag.Flag) {
		return func(f *pflag.Flag) {
			for _, name := range append(root.OtherNames(f), f.Name) {
				line := of + " --" + name
				if f.Shorthand != "" {
					line += " -" + f.Shorthand
				}
				if f.NoOptDefVal == "" {
					line += " VALUE"
				}
				all = append(all, line)
			}
		}
	}
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		all = append(all, c.CommandPath())
		for _, alias := range c.Aliases {
			all = append(all, c.Parent().CommandPath()+" "+alias)
		}
		c.LocalNonPersistentFlags().VisitAll(flags(c.CommandPath()))
		c.PersistentFlags().VisitAll(flags(c.CommandPath()))
		for _, child := range c.Commands() {
			walk(child)
		}
	}
	walk(top)
	for _, k := range config.Keys() {
		all = append(all, "key "+k.Path)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// resolveAliases rewrites a line of the surface with the current names of its commands.
func resolveAliases(top *cobra.Command, line string) string {
	cmd, rest, _ := top.Find(strings.Fields(line)[1:]) // unknown words stay in rest
	return strings.Join(append([]string{cmd.CommandPath()}, rest...), " ")
}

// Nothing from the last release may disappear by accident. A commit that removes something also
// deletes its line from the list. Additions may change until the next release rewrites the list
// with -release.
func TestSurfaceStays(t *testing.T) {
	top := newApp().Command()
	now := surface(top)
	if *release {
		if err := os.WriteFile(surfaceFile, []byte(strings.Join(now, "\n")+"\n"),
			0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(surfaceFile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if !slices.Contains(now, line) && !slices.Contains(now, resolveAliases(top, line)) {
			t.Errorf("%q is gone, and users of the last release may have it in their scripts: "+
				"keep it, or delete the line from %s and add an upgrade step to the changelog",
				line, surfaceFile)
		}
	}
}
