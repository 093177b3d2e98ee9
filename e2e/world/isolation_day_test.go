package world

import "testing"

// The largest tenant needs over half of the slots, and the floor of the others would be half.
func TestIsolationOnAnOrdinaryDay(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	for cells := 1; cells <= 2; cells++ {
		runIsolation(t, scenario{seed: 1}, cells, workersOf(2, 4), func(r *isolationRig) {
			const noon = 240
			work, largest := longJobs(0.9, 1.1).interactive(), r.tenants("largest", r.a, 1)
			r.steady("largest", largest, work, 0.52, noon)
			r.steady("quiet", r.tenants("quiet", r.b, 10), work, 0.3, noon)
			r.sleepUntil(noon)

			own, others := r.p95("largest", 30), r.p95("quiet", 30)
			r.Logf("in %d cells, the largest waits %.1f s and the others %.1f s", cells, own, others)
			if own > 4 || others > 1 {
				r.Error("want at most 4 s and 1 s")
			}
		})
	}
}
