// Package timezone resolves the names of time zones that the API carries. Pure packages cannot:
// the machine's database is a file. Where the machine has none, the one in the binary is used.
package timezone

import (
	"fmt"
	"sync"
	"time"
	_ "time/tzdata" // containers often have no database

	"github.com/fairlead/fairlead/cell"
)

// loaded holds each *time.Location by its name.
var loaded sync.Map

// Find returns the zone of that name, UTC for the empty name, and nil when there is none.
func Find(name string) *time.Location {
	known, _ := loaded.Load(name)
	if zone, ok := known.(*time.Location); ok {
		return zone
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" || name == "localtime" { // these differ between replicas
		return nil
	}
	loaded.Store(name, zone)
	return zone
}

// Check returns a *[cell.FieldError] when a quota names a zone that does not exist.
func Check(field string, quotas cell.Quotas) error {
	for _, q := range quotas.List() {
		if Find(q.Zone) == nil {
			return &cell.FieldError{
				Field: field + ".zone", Problem: fmt.Sprintf("is %q, which is no time zone", q.Zone),
				Remedy: "use a name of the IANA database, such as Europe/Berlin or UTC",
			}
		}
	}
	return nil
}
