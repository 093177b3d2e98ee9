package cli

import (
	"cmp"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// InvalidIf returns the error of [cell.Invalidf] if bad is set, and nil otherwise. Combine checks
// with errors.Join to report all errors, or with cmp.Or to report the first.
func InvalidIf(bad bool, field, remedy, format string, args ...any) error {
	if !bad {
		return nil
	}
	return cell.Invalidf(field, remedy, format, args...)
}

// CheckGiven validates the text of a flag if it was given. That includes an empty text, which an
// unset shell variable leaves.
func CheckGiven(cmd *cobra.Command, flag string, check func(field, text string) error) error {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return check("--"+flag, cmd.Flags().Lookup(flag).Value.String())
}

// NotEmpty rejects an empty text in any of the flags. An unset shell variable must not remove a
// filter.
func NotEmpty(cmd *cobra.Command, flags ...string) error {
	var errs []error
	for _, flag := range flags {
		errs = append(errs, CheckGiven(cmd, flag, notEmpty))
	}
	return errors.Join(errs...)
}

func notEmpty(field, text string) error {
	return InvalidIf(text == "", field, "specify a value, or leave it out", "is empty")
}

// CheckOptional validates a text unless it is empty.
func CheckOptional(field, text string, check func(field, text string) error) error {
	if text == "" {
		return nil
	}
	return check(field, text)
}

// CheckEach validates several texts, and returns all errors.
func CheckEach(field string, texts []string, check func(field, text string) error) error {
	var errs []error
	for _, text := range texts {
		errs = append(errs, check(field, text))
	}
	return errors.Join(errs...)
}

// CheckTenant validates the id of a tenant or an organization.
func CheckTenant(field, id string) error {
	_, err := cell.ParseTenantID(field, id)
	return err
}

// CheckCellName validates the name of a cell.
func CheckCellName(field, name string) error {
	_, err := cell.ParseCellID(field, name)
	return err
}

// CheckCell is the Check of a command that has --cell.
func CheckCell(cmd *cobra.Command, _ []string) error {
	return CheckGiven(cmd, "cell", CheckCellName)
}

// CheckRate validates an amount per second.
func CheckRate(field string, rate float64) error {
	_, err := cell.ParseRate(field, rate)
	return err
}

// NotNegative rejects a number below 0.
func NotNegative(field string, n int64, remedy string) error {
	return InvalidIf(n < 0, field, remedy, "is %d, below 0", n)
}

// Required rejects an empty text.
func Required(field, text, remedy string) error {
	return InvalidIf(text == "", field, remedy, "is missing")
}

// Positive rejects a duration of 0 or less, and suggests example.
func Positive(field string, d *DurationValue, example string) error {
	return InvalidIf(d.Value <= 0, field, "use a duration such as "+example,
		"is %v, but must be greater than 0", d)
}

// CheckInterval validates --interval, and suggests example.
func CheckInterval(d *DurationValue, example string) error {
	const least = 10 * time.Millisecond // a shorter interval would only add load to the server
	return InvalidIf(d.Value < least, "--interval", "use a duration such as "+example,
		"is %v, below %v", d, least)
}

// Arguments checks that a command's arguments are valid UTF-8 and that there is one for each name.
// If more is set, it allows additional arguments.
func Arguments(more bool, names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		help := "usage: " + strings.TrimSuffix(cmd.UseLine(), " [flags]")
		switch {
		case len(args) < len(names):
			return failure.Usagef(help, "%s requires %s", cmd.CommandPath(),
				strings.Join(names[len(args):], " and "))
		case len(args) > len(names) && !more:
			if len(names) == 0 {
				return failure.Usagef(help, "%s takes no arguments, but got %.40q", cmd.CommandPath(),
					args[0])
			}
			return failure.Usagef(help, "%s got an unexpected argument: %.40q", cmd.CommandPath(),
				args[len(names)])
		}
		return UTF8Arguments(cmd, args)
	}
}

// Exclusive returns a usage error if more than one of the flags was given.
func Exclusive(cmd *cobra.Command, flags ...string) error {
	var both []string
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			both = append(both, "--"+name)
		}
	}
	if len(both) < 2 {
		return nil
	}
	return failure.Usagef("specify only one of them", "%s cannot be combined",
		strings.Join(both, " and "))
}

// UTF8Arguments rejects arguments that are not valid UTF-8, which the API cannot represent.
func UTF8Arguments(_ *cobra.Command, args []string) error {
	for _, arg := range args {
		if !utf8.ValidString(arg) {
			return failure.Usagef("use UTF-8", "the argument %.40q is not UTF-8", arg)
		}
	}
	return nil
}

// OptionalArgument accepts zero arguments or one with the given name that is not empty.
func OptionalArgument(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return cmp.Or(Arguments(false, name)(cmd, args), notEmpty(name, args[0]))
	}
}

// MissingFlag returns the usage error for a required flag.
func MissingFlag(name, remedy string) error {
	return failure.Usagef(remedy+": --"+name, "--%s is missing", name)
}

// CheckLabels returns all errors in the labels given with a flag.
func CheckLabels(flag string, m map[string]string) error {
	const labelsMax, labelBytesMax = 16, 128 // the API's limits
	errs := []error{InvalidIf(len(m) > labelsMax, flag, "use fewer labels",
		"has %d labels, but the limit is %d", len(m), labelsMax)}
	for name, value := range m {
		unfit := len(value) > labelBytesMax || !utf8.ValidString(value)
		errs = append(errs, cell.CheckID(flag, name), InvalidIf(unfit, flag, "use a shorter value",
			"%.40q has a value longer than %d bytes", name, labelBytesMax))
	}
	return errors.Join(errs...)
}
