package sim_test

import (
	"fmt"
	"testing"
	"time"
)

func TestFloorCoversALoadOfOverHalf(t *testing.T) {
	for name, policy := range map[string]string{
		"equal weights": "{}",
		"a heavy flood": "{tenants: [{id: acme, weight: 20}]}",
		"a light flood": "{tenants: [{id: acme, weight: 0.1}]}",
	} {
		for seed := range 4 {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				run := runFile(t, "busy-flood.yaml", fmt.Sprintf("seed: %d\npolicy: %s", seed, policy))

				wait := waitP95(run, "shop")
				t.Logf("the other tenants wait %v at p95", wait)
				if wait >= time.Minute {
					t.Error("want under a minute")
				}
			})
		}
	}
}
