package cause_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
)

// slowPart starts eight jobs a second, whose run times vary widely and differ between tenants. After
// five minutes, those of the first slowed tenants rise by a factor. It returns the part of the next
// five minutes in which the operation counts as slow.
func slowPart(tenants, slowed int, factor float64) (part float64) {
	const half = 300
	type job struct {
		tenant     cell.TenantID
		began, run time.Duration
	}

	var times cause.RunTimes
	var running []job
	random := rand.New(rand.NewPCG(1, 2))
	for second := range 2 * half {
		now := time.Duration(second) * time.Second
		running = slices.DeleteFunc(running, func(j job) bool {
			if j.began+j.run > now {
				times.Running(j.tenant, now-j.began)
				return false
			}
			times.Finish(j.tenant, j.run, true)
			return true
		})
		if _, slow := times.Review(time.Second, true); slow && second >= half {
			part += 1.0 / half
		}

		for range 8 {
			n := random.IntN(tenants)
			run := math.Exp(random.NormFloat64()) * float64(1+n%3) * float64(time.Second) / 3
			if n < slowed && second >= half {
				run *= factor
			}
			running = append(running, job{cell.TenantID(fmt.Sprint(n)), now, time.Duration(run)})
		}
	}
	return part
}

func TestAnOperationIsSlowOnlyForMostTenants(t *testing.T) {
	for name, c := range map[string]struct {
		tenants, slowed int
		factor          float64
		slow            bool
	}{
		"healthy":            {6, 0, 1, false},
		"many healthy":       {1000, 0, 1, false},
		"a lone tenant":      {1, 1, 1000, false},
		"one of two hangs":   {2, 1, 1000, false},
		"two of six hang":    {6, 2, 1000, false},
		"some of many hang":  {1000, 50, 1000, false},
		"all hang":           {6, 6, 1000, true},
		"all of many hang":   {1000, 1000, 1000, true},
		"all are slower":     {6, 6, 4, true},
		"many are slower":    {1000, 1000, 4, true},
		"nearly all of them": {6, 5, 1000, true},
	} {
		part := slowPart(c.tenants, c.slowed, c.factor)
		if c.slow && part < 0.9 || !c.slow && part > 0.05 {
			t.Errorf("%s: slow for %.0f%% of the time", name, 100*part)
		}
	}
}
