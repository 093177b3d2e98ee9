package world

import (
	"flag"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/sharing"
)

var cellsSize = flag.String("cells.size", "",
	"measure a rolling deploy with these `cells/gateways/workers/jobs a second`")

// traffic counts the calls of DispatchService, and their bytes in both directions.
type traffic struct{ calls, bytes atomic.Int64 }

func isDispatch(r *http.Request) bool { return strings.Contains(r.URL.Path, ".DispatchService/") }

// trafficUntil returns the calls and bytes per second from now until the given time.
func (r *cellsRig) trafficUntil(until float64) (calls, bytes float64) {
	counted, lasts := &r.net.dispatch, until-r.now()
	counted.calls.Store(0)
	counted.bytes.Store(0)
	r.sleepUntil(until)
	return float64(counted.calls.Load()) / lasts, float64(counted.bytes.Load()) / lasts
}

// Every gateway also watches every cell once a second, whether or not there are jobs. The number of
// those watches is computed, because an idle period is a poor sample of it. A gateway stops
// watching while it has no workers, and without sticky sessions that is a matter of chance.
func TestCallsForAJobDoNotGrowWithTheGateways(t *testing.T) {
	skipInSample(t)
	t.Parallel()
	const jobsPerSecond, until = 4, 200
	for _, spray := range []bool{false, true} {
		var calls, bytes [2]float64
		for i, gateways := range []int{1, 8} {
			l := layout{cells: 2, gateways: gateways, spray: spray, fleet: workersOf(16, 4), seed: 1}
			runCells(t, l, func(r *cellsRig) {
				// A near deadline concerns all gateways only if its job has to wait.
				r.deadlineAfter = durationpb.New(20 * time.Second)
				quiet := r.spread("quiet", 16)
				r.steady("quiet", quiet, shortJobs, jobsPerSecond*shortJobs.mean()/r.slots, until)
				r.sleepUntil(20)
				allCalls, allBytes := r.trafficUntil(until)
				r.sleepUntil(until + 5)
				idleCalls, idleBytes := r.trafficUntil(until + 15)

				watches := float64(gateways*l.cells) / sharing.WatchMax.Seconds()
				calls[i], bytes[i] = allCalls-watches, allBytes-watches*idleBytes/idleCalls
				r.Logf("%d gateways, spray %v: %.1f calls and %.0f bytes for a job, of which %.1f and "+
					"%.0f are not regular watches; p95 %.3f s", gateways, spray, allCalls/jobsPerSecond,
					allBytes/jobsPerSecond, calls[i]/jobsPerSecond, bytes[i]/jobsPerSecond,
					r.p95("quiet", 20))
			})
		}
		if calls[1] > 2*calls[0] || bytes[1] > 2*bytes[0] {
			t.Error("eight gateways need over twice the calls or bytes of one")
		}
	}
}

// TestLargeFleet replaces 2% of the workers per second. Add -cpuprofile to see the agents' shares.
func TestLargeFleet(t *testing.T) {
	if *cellsSize == "" {
		t.Skip("set -cells.size to run it")
	}

	const warmUp, lasts = 2, 8
	l, workers, rate := layout{seed: 1}, 0, 0.0
	must(fmt.Sscanf(*cellsSize, "%d/%d/%d/%g", &l.cells, &l.gateways, &workers, &rate))
	l.fleet = workersOf(workers, 4)
	runCells(t, l, func(r *cellsRig) {
		quiet, since := r.spread("quiet", 4*l.cells), r.now()+warmUp
		for _, id := range quiet {
			part := rate * shortJobs.mean() / r.slots / float64(len(quiet))
			r.steady("quiet", []string{id}, shortJobs, part, r.now()+warmUp+lasts)
		}
		r.tasks.Go(func() {
			for i := 0; r.sleepUntil(r.now() + 50/float64(workers)); i++ {
				r.hire(l.fleet[0])
				r.mu.Lock()
				r.stops[i]()
				r.mu.Unlock()
			}
		})

		r.sleepUntil(since)
		calls, bytes := r.trafficUntil(r.now() + lasts)
		r.Logf("%.0f calls and %.0f kB per second for %d s, and a p95 of %.3f s",
			calls, bytes/1000, lasts, r.p95("quiet", since))
	})
}
