package setting

import (
	"cmp"
	"reflect"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// CheckRanges returns a fault for each value of a section that is outside the range in its field's
// tag, such as range:"1s..7d". A tag such as range:"0,1MiB..1TiB" also allows 0. The remedy suggests
// the default. A limit that another package or setting defines is checked in code instead.
func CheckRanges[T any](prefix string, section, defaults T) []Fault {
	var faults []Fault
	values, usual := reflect.ValueOf(section), reflect.ValueOf(defaults)
	for _, k := range KeysOf[T](prefix) {
		if k.Range == "" {
			continue
		}
		limits, allowsZero := strings.CutPrefix(k.Range, "0,")
		lowest, highest, _ := strings.Cut(limits, "..")
		noun, parse := k.numberKind()
		low, badLow := parse(lowest)
		high, badHigh := parse(highest)
		if err := cmp.Or(badLow, badHigh); err != nil {
			panic("setting: the range of " + k.Path + ": " + err.Error())
		}
		v := values.FieldByIndex(k.Index)
		if n := v.Int(); low <= n && n <= high || n == 0 && allowsZero {
			continue
		}
		remedy := "give a " + noun + " in that range"
		if d := usual.FieldByIndex(k.Index); !d.IsZero() {
			remedy = "give a " + noun + " such as " + Text(d)
		}
		if allowsZero {
			remedy += ", or 0"
		}
		faults = append(faults,
			Faultf(k.Path, remedy, "is %s, outside %s to %s", Text(v), lowest, highest))
	}
	return faults
}

// numberKind returns the name and the parser of a numeric key's type.
func (k Key) numberKind() (noun string, parse func(string) (int64, error)) {
	switch k.Type {
	case reflect.TypeFor[time.Duration]():
		return "duration", func(text string) (int64, error) {
			d, err := ParseDuration(text)
			return int64(d), err
		}
	case reflect.TypeFor[Size]():
		return "size", cell.ParseBytes
	default:
		return "number", cell.ParseCount
	}
}
