package cli

import (
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
)

// SettingFlags returns a function that adds the flag for a key of a configuration section. The flag
// has the key's type and default, and its name with dashes for dots.
func SettingFlags(flags *pflag.FlagSet, section string) func(key, usage string) {
	return func(key, usage string) {
		name, path := strings.ReplaceAll(key, ".", "-"), section+"."+key
		switch value := config.DefaultOf(path).(type) {
		case string:
			flags.String(name, value, usage)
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

// Bind binds flags to configuration keys.
func Bind(flags *pflag.FlagSet, keys map[string]string) {
	for name, key := range keys {
		config.BindFlag(flags.Lookup(name), key)
	}
}

// BindSection binds flags to the keys of the same names in a configuration section.
func BindSection(flags *pflag.FlagSet, section string, names ...string) {
	for _, name := range names {
		config.BindFlag(flags.Lookup(name), section+"."+name)
	}
}
