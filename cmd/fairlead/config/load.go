package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/go-viper/mapstructure/v2"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"
	"go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// Config is the whole configuration. In a file, the client's keys are at the top level and all
// others are in a named section.
type Config struct {
	Client  Client             `mapstructure:",squash"`
	Worker  Worker             `mapstructure:"worker"`
	Outbox  Outbox             `mapstructure:"outbox"`
	Dev     agentconfig.Dev    `mapstructure:"dev"`
	Server  agentconfig.Server `mapstructure:"server"`
	Agent   agentconfig.Agent  `mapstructure:"agent"`
	Tracing Tracing            `mapstructure:"tracing"`
}

// Default returns the defaults.
func Default() Config {
	return Config{
		Client: DefaultClient(), Worker: DefaultWorker(), Dev: agentconfig.DefaultDev(),
		Agent: agentconfig.DefaultAgent(), Tracing: DefaultTracing(), Outbox: DefaultOutbox(),
		Server: agentconfig.DefaultServer(),
	}
}

// EnvFile is the environment variable that names the configuration file.
const EnvFile = setting.EnvPrefix + "_CONFIG"

// FileName is the configuration file that is read from the working directory by default.
const FileName = "fairlead.yaml"

// fileBytesMax limits a file's size. It is far more than all keys with their comments need.
const fileBytesMax = 1 << 20

const flagAnnotation = "fairlead_config_key"

// BindFlag makes flag set key, such as worker.slots. It panics if there is no such key.
func BindFlag(flag *pflag.Flag, key string) {
	if _, ok := schema()[key]; !ok {
		panic("config: no key " + key + " for the flag " + flag.Name)
	}
	if flag.Annotations == nil {
		flag.Annotations = make(map[string][]string)
	}
	flag.Annotations[flagAnnotation] = []string{key}
}

// Loaded is an immutable, loaded configuration.
type Loaded struct {
	Config Config
	// File is the path of the file that was read, or empty if there was none.
	File string
	// FileFound is true when the file was not named but found in the working directory.
	FileFound bool

	sources   map[string]string // by key; absent for a default
	malformed []setting.Fault   // syntax and type errors; the affected keys keep their defaults
}

// Load reads the given flags that [BindFlag] bound, the environment and a file. The file is the
// first of: the file argument, FAIRLEAD_CONFIG, fairlead.yaml in the working directory, and
// fairlead/config.yaml in the user's configuration directory. Load returns a [*setting.FaultsError]
// with all unknown keys and wrong types. Use [Loaded.Check] to validate the values.
func Load(flags *pflag.FlagSet, file string) (*Loaded, error) {
	l, err := Read(flags, file)
	if err != nil {
		return nil, err
	}
	if err := l.Check(l.malformedTracing()); err != nil {
		return nil, err
	}
	return l, nil
}

// Read is like [Load], but defers syntax and type errors so that they are reported together with
// invalid values. The caller must call [Loaded.Check].
func Read(flags *pflag.FlagSet, file string) (*Loaded, error) {
	return ReadFrom(flags, file, os.Getenv)
}

// ReadFrom is like [Read], but takes the environment from getenv.
func ReadFrom(flags *pflag.FlagSet, file string, getenv func(string) string) (*Loaded, error) {
	v := viper.New() // each source overwrites the values of the previous one
	l := &Loaded{Config: Default(), sources: make(map[string]string)}
	var err error
	if l.malformed, err = l.readFile(v, file, getenv); err != nil {
		return nil, err
	}

	l.malformed = append(l.malformed, l.readEnv(v, getenv)...)
	l.readFlags(v, flags)
	hooks := mapstructure.ComposeDecodeHookFunc(textHook, mapstructure.StringToSliceHookFunc(","))

	// A slice is replaced, never merged into the default's elements.
	zero := func(c *mapstructure.DecoderConfig) { c.ZeroFields = true }
	if err := v.UnmarshalExact(&l.Config, viper.DecodeHook(hooks), zero); err != nil {
		return nil, &setting.FaultsError{
			Faults: append(l.malformed, setting.Fault{Source: l.File, Problem: err.Error()}),
		}
	}

	l.Config.fold()
	return l, nil
}

// Check returns a [*setting.FaultsError] with the deferred syntax and type errors and the given
// faults, each with the source of its value. It returns nil if there are none. It leaves the errors
// of the tracing section to [Loaded.TracingFaults].
func (l *Loaded) Check(faults ...[]setting.Fault) error {
	all := slices.DeleteFunc(slices.Clone(l.malformed), isTracingFault)
	for _, fs := range faults {
		for _, f := range fs {
			if f.Source == "" {
				f.Source = l.sources[f.Key]
			}
			all = append(all, f)
		}
	}

	if len(all) == 0 {
		return nil
	}
	return &setting.FaultsError{Faults: all}
}

// Uses reports whether anything is set in a section such as agent.
func (l *Loaded) Uses(section string) bool {
	for key := range l.sources {
		if strings.HasPrefix(key, section+".") {
			return true
		}
	}
	return false
}

// Source describes where the value of key came from, such as "flag --slots". It returns "" for a
// default.
func (l *Loaded) Source(key string) string { return l.sources[key] }

// FromFlag reports whether the value of key came from a flag.
func (l *Loaded) FromFlag(key string) bool { return strings.HasPrefix(l.sources[key], sourceFlag) }

const (
	sourceFlag = "flag --"
	sourceEnv  = "env "
)

func (l *Loaded) readFile(
	v *viper.Viper, file string, getenv func(string) string,
) ([]setting.Fault, error) {
	path, found, err := findFile(file, getenv)
	if err != nil || path == "" {
		return nil, err
	}

	text, err := smallfile.Read(path, fileBytesMax)
	if err != nil {
		fault := setting.Faultf("", "name another with --config",
			"the configuration file cannot be read: %v", err)
		fault.Source = path
		return nil, &setting.FaultsError{Faults: []setting.Fault{fault}}
	}

	l.File, l.FileFound = path, found
	w, err := parseFile(path, text)
	if err != nil {
		return nil, err
	}

	for key, line := range w.lines {
		l.sources[key] = fmt.Sprintf("%s:%d", path, line)
	}

	for key, value := range w.good {
		v.Set(key, value)
	}
	return w.faults, nil
}

// findFile returns the path of the file to read, or "", and whether it was found implicitly in the
// working directory.
func findFile(file string, getenv func(string) string) (path string, found bool, err error) {
	file = cmp.Or(file, getenv(EnvFile))
	if file != "" {
		return file, false, nil
	}

	dir := getenv("XDG_CONFIG_HOME")
	if home := getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".config")
	}

	candidates := []string{FileName}
	if dir != "" {
		candidates = append(candidates, filepath.Join(dir, "fairlead", "config.yaml"))
	}

	for i, c := range candidates {
		_, err := os.Stat(c)
		if err == nil {
			return c, i == 0, nil
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return "", false, fmt.Errorf("looking for the configuration: %w", err)
		}
	}
	return "", false, nil
}

func (l *Loaded) readEnv(v *viper.Viper, getenv func(string) string) []setting.Fault {
	var faults []setting.Fault
	for _, k := range Keys() {
		value := getenv(k.Env())
		if value == "" {
			continue
		}

		l.sources[k.Path] = sourceEnv + k.Env()
		if problem := k.CheckText(value); problem != "" {
			faults = append(faults, setting.Fault{Key: k.Path, Source: l.sources[k.Path], Problem: problem})
			continue
		}
		v.Set(k.Path, value)
	}
	return faults
}

// SectionVariables returns the environment variables that are set but name a section, and therefore
// have no effect.
func SectionVariables() []setting.Key {
	seen := map[string]bool{}
	var sections []setting.Key
	for _, k := range Keys() {
		for i, r := range k.Path {
			s := setting.Key{Path: k.Path[:i]}
			if _, isKey := schema()[s.Path]; r != '.' || isKey || seen[s.Path] {
				continue
			}
			seen[s.Path] = true
			if os.Getenv(s.Env()) != "" {
				sections = append(sections, s)
			}
		}
	}
	return sections
}

// readFlags applies the flags that were given. The flags have already validated their values.
func (l *Loaded) readFlags(v *viper.Viper, flags *pflag.FlagSet) {
	if flags == nil {
		return
	}

	flags.Visit(func(f *pflag.Flag) {
		bound := f.Annotations[flagAnnotation]
		if len(bound) == 0 {
			return
		}

		key := bound[0]
		l.sources[key] = sourceFlag + f.Name
		var value any = f.Value.String()
		if s, ok := f.Value.(interface{ GetSlice() []string }); ok {
			value = s.GetSlice()
		}
		v.Set(key, value)
	})
}

// textHook parses numbers the same way whether they come from a file, a variable or a flag.
func textHook(from, to reflect.Type, data any) (any, error) {
	if from.Kind() != reflect.String {
		return data, nil
	}
	return setting.Parse(to, reflect.ValueOf(data).String())
}

// IsPolicy reports whether a file is a policy rather than a configuration, judging by its top-level
// keys.
func IsPolicy(path string) bool {
	text, err := smallfile.Read(path, policy.BytesMax)
	if err != nil {
		return false
	}

	root := document.New(path).Root(text, policy.BytesMax)
	if root == nil || root.Kind != yaml.MappingNode {
		return false
	}

	found := false
	for i := 0; i < len(root.Content); i += 2 { // keys and values alternate
		switch name := root.Content[i].Value; name {
		case "policy", "isolation", "exempt_operations", "quantum", "cost", "classes", "short_jobs",
			"organizations", "tenants":
			found = true
		default:
			if _, isKey := schema()[name]; isKey || isSection(name+".") {
				return false
			}
		}
	}
	return found
}
