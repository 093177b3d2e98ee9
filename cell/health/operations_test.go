package health

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestOperationsForgetOldAttempts(t *testing.T) {
	var o Operations
	start := cell.Instant(time.Hour)
	o.Add(start, "acme", "old", Attempts{Succeeded: 1})
	o.Add(start, "acme", "mail", Attempts{Succeeded: 1})
	o.Add(start.Add(time.Minute), "acme", "mail", Attempts{Failed: 1})

	got, _ := o.Recent(start.Add(time.Minute + OperationsWindow))
	if want := []Operation{{Attempts{Failed: 1}, "mail"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOperationsBeyondTheLimitAreCombined(t *testing.T) {
	var o Operations
	now := cell.Instant(time.Hour)
	for i := range OperationsMax + 2 {
		o.Add(now, "acme", strconv.Itoa(i), Attempts{Failed: 1})
	}
	all, _ := o.Recent(now)
	if got, want := all[0], (Operation{Attempts{Failed: 2}, Other}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}

	now = now.Add(Window)
	o.Add(now, "acme", "new", Attempts{Failed: 1})
	all, _ = o.Recent(now)
	if all[0].Name != "new" {
		t.Errorf("after the others expired: got %q, want new", all[0].Name)
	}
}

func TestOperationsForgetATenant(t *testing.T) {
	var o Operations
	now := cell.Instant(time.Hour)
	for range 2 * operationBuckets {
		now = now.Add(Window / buckets)
		o.Add(now, "acme", "own", Attempts{Succeeded: 1})
		o.Add(now, "acme", "mail", Attempts{Failed: 2, Throttled: 1})
		o.Add(now, "globex", "mail", Attempts{Failed: 1})
	}
	now = now.Add(time.Minute)
	o.Add(now, "globex", "mail", Attempts{Failed: 1})

	o.Forget("acme")
	got, _ := o.Recent(now)
	if want := []Operation{{Attempts{Failed: operationBuckets}, "mail"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
