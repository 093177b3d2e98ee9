package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// SettingFlags returns a function that adds the flag for a key of a configuration section. The flag
// has the key's type and default, and its name with dashes for dots.
func SettingFlags(flags *pflag.FlagSet, section string) func(key, usage string) {
	return func(key, usage string) {
		name, path := strings.ReplaceAll(key, ".", "-"), strings.TrimPrefix(section+"."+key, ".")
		switch value := config.DefaultOf(path).(type) {
		case string, setting.Secret:
			flags.String(name, fmt.Sprint(value), usage)
		case []string:
			flags.StringSlice(name, value, usage)
		case bool:
			flags.Bool(name, value, usage)
		case int:
			flags.Int(name, value, usage)
		case time.Duration:
			flags.Var(NewDuration(value), name, usage)
		default:
			panic("cli: no flag type for the key " + path)
		}
		config.BindFlag(flags.Lookup(name), path)
	}
}

// BindSection binds flags to the keys of the same names in a configuration section.
func BindSection(flags *pflag.FlagSet, section string, names ...string) {
	for _, name := range names {
		config.BindFlag(flags.Lookup(name), section+"."+name)
	}
}

// OutputFlag adds -o, which accepts the usual formats and more.
func OutputFlag(flags *pflag.FlagSet, more ...string) {
	formats := append(output.Formats(), more...)
	flags.VarP(NewEnum(config.DefaultClient().Output, formats), "output", "o",
		"output `format`: "+CommaList(formats))
	config.BindFlag(flags.Lookup("output"), "output")
}
