package world

import (
	"cmp"
	"flag"
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

var (
	livenessSeeds = flag.String("liveness.seeds", "", "check the liveness of these `seeds`")
	livenessExtra = flag.Int("liveness.extra", 0, "add this `number` of features to each pair")
)

// A job that all its limits allow never waits a minute beside an idle slot that it may take.
func TestNoAllowedJobWaitsBesideAnIdleSlot(t *testing.T) {
	t.Parallel()
	seeds := testenv.Size("1-2", fmt.Sprint("1-", livenessRound()))

	for _, seed := range parseRanges(t, cmp.Or(*livenessSeeds, seeds)) {
		// A brief run has each pair once, alternately in several cells and in one.
		if testenv.Brief() && *livenessSeeds == "" && seed%4 < 2 {
			continue
		}

		s := generateLiveness(seed, *livenessExtra)
		t.Run(fmt.Sprint(seed, " ", s.name), func(t *testing.T) {
			t.Parallel()
			r := playLiveness(t, s)
			if r.failure != "" {
				t.Errorf("%s\n%v%s", r.failure, s, r.runs())
			}
			t.Logf("the worst wait is %.0f s, of %d jobs", r.worst().neglected, len(r.jobs))
		})
	}
}
