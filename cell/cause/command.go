package cause

import (
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
)

// Commands returns the commands that apply the mitigation or show more, in order.
func (a Account) Commands(tenant, in, job string) (commands []string) {
	// Without its filter, a command would cancel the jobs of every operation.
	if a.Facts.Ended || (a.Cause.Slow() && a.Operation == "") {
		return nil
	}

	values := map[string]string{
		"{tenant}": tenant, "{cell}": in, "{job}": job, "{operation}": string(a.Operation),
		"{neighbour}": string(a.Neighbour), "{advised}": strconv.FormatInt(a.Advised, 10),
		"{budget}": a.budgetName(),
	}
	row := a.row()
	for _, template := range []string{row.Command, row.Then} {
		if command := fillCommand(template, values); command != "" {
			commands = append(commands, command)
		}
	}
	return commands
}

// budgetName returns an id for the budget that limits a slow operation, or "" if none is advised.
func (a Account) budgetName() string {
	const bytesMax = 48
	if a.Advised == 0 {
		return ""
	}

	words := strings.FieldsFunc("slow "+strings.ToLower(string(a.Operation)), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
	name := strings.Join(words, "-")
	return strings.TrimRight(name[:min(len(name), bytesMax)], "-")
}

// fillCommand replaces a template's placeholders. It leaves out a flag whose value is not known, and
// returns "" if an argument is not.
func fillCommand(template string, values map[string]string) string {
	words := strings.Fields(template)
	if len(words) == 0 {
		return ""
	}

	// The fixed part ends at the first placeholder, or at its flag.
	fixed := len(strings.Fields(strings.Split(template, "{")[0]))
	if fixed < len(words) && strings.HasPrefix(words[fixed-1], "--") {
		fixed--
	}

	var arguments []any
	for rest := words[fixed:]; len(rest) > 0; rest = rest[1:] {
		flag, isFlag := strings.CutPrefix(rest[0], "--")
		if isFlag {
			rest = rest[1:]
		}
		value, filled := values[rest[0]]
		if !filled {
			value = rest[0]
		}

		switch {
		case isFlag:
			arguments = append(arguments, display.Flag(flag, value))
		case value == "":
			return ""
		default:
			arguments = append(arguments, value)
		}
	}
	return display.Command(strings.Join(words[:fixed], " "), arguments...)
}
