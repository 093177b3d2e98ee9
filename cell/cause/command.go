package cause

import (
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
)

// Command returns the command that ends the wait or shows more, or "" if there is none.
func (a Account) Command(tenant, in, job string) string {
	return fillCommand(a.row().Command, map[string]string{
		"{tenant}": tenant, "{cell}": in, "{job}": job, "{operation}": string(a.Operation),
	})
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
