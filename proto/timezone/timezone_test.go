package timezone_test

import (
	"archive/zip"
	"go/build"
	"path/filepath"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/proto/timezone"
)

// The model reads a wall clock every quarter of an hour. Havana skips and repeats midnight,
// Santiago goes back from it, and Lord Howe changes by half an hour.
func TestPeriodsFollowTheWallClock(t *testing.T) {
	const step, year = 15 * time.Minute, 370 * 24 * time.Hour
	newYear := cell.InstantOf(time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)) // of a leap year
	for _, name := range []string{
		"UTC", "Europe/Berlin", "America/Havana", "America/Santiago", "Asia/Kathmandu",
		"Australia/Lord_Howe",
	} {
		zone := timezone.Find(name)
		var ends [tenancy.PeriodMonth + 1]cell.Instant
		for next := newYear.Add(year); next > newYear; next = next.Add(-step) {
			now := next.Add(-step)
			a, b := now.Time().In(zone), next.Time().In(zone)
			for i, over := range []bool{
				b.Minute() == 0 || a.Hour() != b.Hour(), a.Day() != b.Day(), a.Month() != b.Month(),
			} {
				per := tenancy.Period(i + 1)
				if over || per == tenancy.PeriodHour && b.Minute() < a.Minute() {
					ends[per] = next
				}
				if got := admit.PeriodEnd(now, per, 0, zone); ends[per] != 0 && got != ends[per] {
					t.Fatalf("the %v of %v ends at %v, want %v",
						per, a, got.Time(), ends[per].Time())
				}
			}
		}
	}
}

func TestUnknownZonesAreRejected(t *testing.T) {
	for _, name := range []tenancy.Quotas{"Mars/Base", "Local", "Europe", "+01:00"} {
		if timezone.Check("quotas", "jobs=1,per=day,zone="+name) == nil {
			t.Errorf("%s was accepted as a time zone", name)
		}
	}
}

func TestPathsAreRejected(t *testing.T) {
	for _, name := range []string{
		"Europe//Berlin", "./Europe/Berlin", "Europe/./Berlin", "posix/Europe/Berlin",
		"right/Europe/Berlin", "europe/berlin", "posixrules", "localtime", "./localtime",
	} {
		if timezone.Find(name) != nil {
			t.Errorf("%s was accepted as a time zone", name)
		}
	}
}

func TestStoredSpellingsResolve(t *testing.T) {
	for _, name := range []string{
		"Europe//Berlin", "./Europe/Berlin", "posix/Europe/Berlin", "right/Europe/Berlin",
		"europe/berlin",
	} {
		if got := timezone.FindStored(name); got != timezone.Find("Europe/Berlin") {
			t.Errorf("%s resolves to %v", name, got)
		}
	}
}

func TestEveryZoneOfTheToolchainIsFound(t *testing.T) {
	database, err := zip.OpenReader(filepath.Join(build.Default.GOROOT, "lib/time/zoneinfo.zip"))
	if err != nil {
		t.Skip(err)
	}
	defer database.Close()
	for _, f := range database.File {
		if timezone.Find(f.Name) == nil {
			t.Errorf("add %s to names.txt", f.Name)
		}
	}
}
