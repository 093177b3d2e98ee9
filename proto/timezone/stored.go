package timezone

import (
	"path"
	"strings"
	"time"
)

// FindStored is [Find] for a name in stored data. It also resolves the paths that releases before
// 0.7.0 accepted, such as Europe//Berlin. Do not use it to validate input.
func FindStored(name string) *time.Location {
	if zone := Find(name); zone != nil {
		return zone
	}

	clean := strings.TrimPrefix(strings.TrimPrefix(path.Clean(name), "posix/"), "right/")
	if zone := Find(clean); zone != nil {
		return zone
	}

	for known, zone := range zones() {
		if strings.EqualFold(known, clean) { // some file systems ignore case
			return zone()
		}
	}

	if name == "Local" || name == "localtime" { // these were never accepted
		return nil
	}

	zone, _ := time.LoadLocation(name) // a file that only this machine has, or nil; it is not cached
	return zone
}
