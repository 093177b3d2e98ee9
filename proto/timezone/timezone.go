// Package timezone resolves the time zone names in the API. Pure packages cannot do this, because
// the machine's database is a file. [Current] says which database is used.
package timezone

import (
	_ "embed"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// names lists the zones of the IANA database, as in zoneinfo.zip. [time.LoadLocation]
// opens any name as a path, so it accepts endless spellings, and different ones on each machine.
//
//go:embed names.txt
var names string

// zones loads each zone when it is first used. The map never changes, so input cannot grow it.
var zones = sync.OnceValue(func() map[string]func() *time.Location {
	all := map[string]func() *time.Location{"": func() *time.Location { return time.UTC }}
	for name := range strings.FieldsSeq(names) {
		all[name] = sync.OnceValue(func() *time.Location { return Current().load(name) })
	}
	return all
})

// Find returns the zone with exactly that name, UTC for the empty name, and nil if there is none.
func Find(name string) *time.Location {
	if zone, ok := zones()[name]; ok {
		return zone()
	}
	return nil
}

// Check returns a *[cell.FieldError] when a quota names a zone that does not exist.
func Check(field string, quotas tenancy.Quotas) error {
	for _, q := range quotas.List() {
		if err := CheckName(field+".zone", q.Zone); err != nil {
			return err
		}
	}
	return nil
}

// CheckName returns a *[cell.FieldError] if [Find] does not know the name.
func CheckName(field, name string) error {
	if Find(name) != nil {
		return nil
	}
	return cell.Invalidf(field, "use an IANA time zone name, such as Europe/Berlin or UTC",
		"is %.60q, which is not a time zone", name)
}
