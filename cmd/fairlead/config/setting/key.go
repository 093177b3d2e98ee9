package setting

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
)

// EnvPrefix is the prefix of every environment variable.
const EnvPrefix = "FAIRLEAD"

// Key is one configuration key.
type Key struct {
	Path string // such as worker.slots

	Type  reflect.Type
	Index []int    // the index of its struct field
	Range string   // the range tag; see [Checker.Ranges]
	Roles []string // for a limit, the agent roles that use it
}

// Env returns the name of the key's environment variable.
func (k Key) Env() string {
	return EnvPrefix + "_" + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(k.Path))
}

// KeysOf lists the keys of a configuration struct in order, each with the prefix.
func KeysOf[T any](prefix string) []Key {
	return appendKeys(nil, reflect.TypeFor[T](), prefix, nil)
}

func appendKeys(keys []Key, t reflect.Type, prefix string, index []int) []Key {
	for i := range t.NumField() {
		f := t.Field(i)
		name, option, _ := strings.Cut(f.Tag.Get("mapstructure"), ",")
		at := append(slices.Clone(index), i)
		switch {
		case option == "squash":
			keys = appendKeys(keys, f.Type, prefix, at)
		case f.Type.Kind() == reflect.Struct:
			keys = appendKeys(keys, f.Type, prefix+name+".", at)
		default:
			keys = append(keys, Key{
				Path: prefix + name, Type: f.Type, Index: at, Roles: strings.Split(f.Tag.Get("role"), ","),
				Range: f.Tag.Get("range"),
			})
		}
	}
	return keys
}

// Text formats a value as it would be written in a file.
func Text(v reflect.Value) string {
	switch x := v.Interface().(type) {
	case time.Duration:
		return cell.FormatDuration(x)
	case []string:
		return strings.Join(x, ",")
	default:
		return fmt.Sprint(x)
	}
}

// CheckText describes why s is not a valid value of k, or returns "".
func (k Key) CheckText(s string) string {
	if !utf8.ValidString(s) {
		return "is not UTF-8"
	}
	var err error
	switch {
	case k.Type == reflect.TypeFor[time.Duration]():
		_, err = cell.ParseDuration(s)
		if err != nil {
			return "is " + err.Error()
		}
	case k.Type == reflect.TypeFor[Size]():
		if _, err = ParseSize(s); err != nil {
			return "is " + err.Error()
		}
	case k.Type.Kind() == reflect.Int, k.Type.Kind() == reflect.Int64:
		if _, err = cell.ParseCount(s); err != nil {
			return fmt.Sprintf("is %.40q, not a whole number such as 2000000 or 2_000_000", s)
		}
	case k.Type.Kind() == reflect.Float64:
		if _, err = cell.ParseDecimal(s); err != nil {
			return fmt.Sprintf("is %.40q, not a number such as 0.25", s)
		}
	case k.Type.Kind() == reflect.Bool:
		if _, err = strconv.ParseBool(s); err != nil {
			return fmt.Sprintf("is %.40q, not true or false", s)
		}
	}
	return ""
}
