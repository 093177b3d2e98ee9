package root

import (
	"cmp"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

const (
	helpWidthDefault = 100 // when the output is not a terminal
	helpWidthMin     = 40
	helpWidthMax     = 120 // longer lines are hard to read, even on a wide terminal
	// descriptionWidthMin is the narrowest column for descriptions. If less is left, a description
	// starts on its own line.
	descriptionWidthMin = 32
	descriptionIndent   = 10
	// sectionRowsMax is the longest list of flags that is shown without sections.
	sectionRowsMax = 16
)

// helpWidth returns the column at which help wraps: COLUMNS, or else the terminal's width.
func (a *App) helpWidth() int {
	if n, err := strconv.Atoi(os.Getenv("COLUMNS")); err == nil && n > 0 {
		return max(n, helpWidthMin)
	}
	if f, ok := a.Out.(*os.File); ok {
		if n, _, err := term.GetSize(int(f.Fd())); err == nil && n > 0 {
			return min(max(n, helpWidthMin), helpWidthMax)
		}
	}
	return helpWidthDefault
}

// helpLists holds the lists of commands and flags in a command's help.
type helpLists struct {
	commands, flags []helpSection
	abridged        bool // commands are left out
}

func fullHelp(cmd *cobra.Command) helpLists {
	return helpLists{commands: commandSections(cmd), flags: flagSections(cmd)}
}

// briefHelp lists only the root's main commands, and describes only a command's common flags.
func briefHelp(cmd *cobra.Command) helpLists {
	lists := helpLists{commands: commandSections(cmd), flags: briefFlagSections(cmd)}
	if !cmd.HasParent() {
		lists.commands, lists.abridged = lists.commands[:briefSections], true
	}
	return lists
}

// help returns the help of a command, with the given lists.
func help(cmd *cobra.Command, lists helpLists, width int) string {
	return reflow(cmp.Or(cmd.Long, cmd.Short), width) + "\n" + usage(cmd, lists, width)
}

// usage returns the part of the help that follows the description. Global flags are listed only at
// the root.
func usage(cmd *cobra.Command, lists helpLists, width int) string {
	var b strings.Builder
	b.WriteString("Usage:\n")
	if !cmd.HasAvailableSubCommands() || cmd.Use != cmd.Name() {
		b.WriteString(wrapExample("  "+cmd.UseLine(), width))
	}
	if cmd.HasAvailableSubCommands() {
		b.WriteString("  " + cmd.CommandPath() + " COMMAND [flags]\n")
	}

	section := func(title string, rows []output.Pair) {
		if len(rows) > 0 {
			b.WriteString("\n" + title + ":\n" + columns(rows, width))
		}
	}

	if cmd.HasExample() {
		b.WriteString("\nExamples:\n")
		for line := range strings.SplitSeq(cmd.Example, "\n") {
			b.WriteString(wrapExample(line, width))
		}
	}

	for _, g := range slices.Concat(lists.commands, lists.flags) {
		section(g.title, g.rows)
	}

	var footer string
	if cmd.HasAvailableSubCommands() {
		footer = `Run "` + cmd.CommandPath() + ` COMMAND --help" for help on a command. `
	}
	if lists.abridged {
		footer += `Run "fairlead help --all" for the other commands, such as plan and backup.`
	}
	if cmd.HasParent() {
		footer += `Run "fairlead --help" for the global flags, such as --addr, --token and --output.`
	}
	return b.String() + "\n" + reflow(footer, width)
}

// helpSection is a titled list of commands or flags.
type helpSection struct {
	title string
	names []string // one for each row
	rows  []output.Pair
}

// sections distributes rows over groups, in the groups' order. The last section, titled rest, has
// the rows that no group names.
func sections(
	groups []cli.HelpSection, rest string, names []string, rows []output.Pair,
) []helpSection {
	var all []helpSection
	for _, section := range groups {
		s := helpSection{title: section.Title}
		for _, name := range section.Names {
			if i := slices.Index(names, name); i >= 0 {
				s.names, s.rows = append(s.names, name), append(s.rows, rows[i])
				names, rows = slices.Delete(names, i, i+1), slices.Delete(rows, i, i+1)
			}
		}
		all = append(all, s)
	}
	return append(all, helpSection{rest, names, rows})
}

func commandSections(cmd *cobra.Command) []helpSection {
	var names []string
	var rows []output.Pair
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() || c.Name() == "help" {
			names = append(names, c.Name())
			rows = append(rows, output.Pair{Key: "  " + c.Name(), Value: c.Short})
		}
	}
	if cmd.HasParent() {
		return sections(nil, "Commands", names, rows)
	}
	return sections(cli.Sections(cmd, cli.CommandSections), "Other commands", names, rows)
}

func flagSections(cmd *cobra.Command) []helpSection {
	flags := cmd.NonInheritedFlags()
	if tenant := cmd.InheritedFlags().Lookup("tenant"); tenant != nil {
		flags = pflag.NewFlagSet(cmd.Name(), pflag.ContinueOnError)
		flags.AddFlagSet(cmd.NonInheritedFlags())
		flags.AddFlag(tenant) // inherited from the parent, but not global
	}

	var names []string
	var rows []output.Pair
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names, rows = append(names, f.Name), append(rows, flagRow(f))
		}
	})
	switch {
	case !cmd.HasParent():
		return sections(nil, "Global flags", names, rows)
	case len(names) <= sectionRowsMax:
		return sections(nil, "Flags", names, rows)
	default:
		return sections(cli.Sections(cmd, cli.FlagSections), "Other flags", names, rows)
	}
}

// briefFlagSections is flagSections with one row for each section after the common flags.
func briefFlagSections(cmd *cobra.Command) []helpSection {
	all := flagSections(cmd)
	if all[0].title != cli.CommonFlags {
		return all
	}

	more := helpSection{title: `More flags (see "` + display.Command("help "+commandName(cmd)) + `")`}
	for _, s := range all[1:] {
		if len(s.names) > 0 {
			more.rows = append(more.rows, output.Pair{
				Key: "  " + strings.TrimSuffix(s.title, " flags"), Value: "--" + strings.Join(s.names, " --"),
			})
		}
	}
	return []helpSection{all[0], more}
}

func flagRow(f *pflag.Flag) output.Pair {
	name := "      --" + f.Name
	if f.Shorthand != "" {
		name = "  -" + f.Shorthand + ", --" + f.Name
	}

	value, text := pflag.UnquoteUsage(f)
	if value != "" {
		name += " " + value
	}

	zero := slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue)
	if !zero && !strings.Contains(text, "(default") {
		text += " (default " + f.DefValue + ")"
	}

	for _, alias := range f.Annotations[annotationAliases] {
		text += " (alias --" + alias + ")"
	}
	return output.Pair{Key: name, Value: text}
}

// columns aligns names and their descriptions, and wraps the descriptions.
func columns(rows []output.Pair, width int) string {
	const gap = 3
	indent := 0
	for _, row := range rows {
		indent = max(indent, len(row.Key)+gap)
	}

	stacked := width-indent < descriptionWidthMin
	if stacked {
		indent = descriptionIndent
	}

	var b strings.Builder
	for _, row := range rows {
		prefix := row.Key
		if stacked {
			b.WriteString(row.Key + "\n")
			prefix = ""
		}
		for _, line := range display.Wrap(row.Value, max(1, width-indent)) {
			b.WriteString(prefix + strings.Repeat(" ", indent-len(prefix)) + line + "\n")
			prefix = ""
		}
	}
	return b.String()
}

// reflow wraps the paragraphs of text. Indented lines are preformatted and stay as they are.
func reflow(text string, width int) string {
	var lines []string
	paragraph := ""
	for line := range strings.SplitSeq(text+"\n", "\n") {
		if line != "" && line[0] != ' ' && line[0] != '\t' {
			paragraph += " " + line
			continue
		}
		lines, paragraph = append(append(lines, display.Wrap(paragraph, width)...), line), ""
	}
	return strings.TrimRight(strings.Join(lines, "\n"), "\n") + "\n"
}

// wrapExample continues a long shell command on further lines. It breaks only before a flag or a
// pipe outside quotes, so the result can still be pasted.
func wrapExample(line string, width int) string {
	const continued = " \\"
	if len(line) <= width || strings.HasPrefix(strings.TrimSpace(line), "#") {
		return line + "\n"
	}

	var quote byte
	cut := 0
	for i := range len(line) {
		switch c := line[i]; {
		case c == quote:
			quote = 0
		case quote != 0:
		case c == '\'' || c == '"':
			quote = c
		case strings.HasPrefix(line[i:], " --") || strings.HasPrefix(line[i:], " | "):
			if strings.TrimSpace(line[:i]) != "" && (cut == 0 || i+len(continued) <= width) {
				cut = i
			}
		}
	}

	if cut == 0 {
		return line + "\n"
	}
	return line[:cut] + continued + "\n" + wrapExample("     "+line[cut:], width)
}
