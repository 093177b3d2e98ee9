package sdk

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// blockedFor is long enough, in seconds, for a worker to notice that its event loop is blocked and
// to extend its leases afterward.
const blockedFor = 10

// killAndJudge kills a worker, and reports whether the cell excused the loss of its job.
func killAndJudge(t *testing.T, w *driver, witness *client.Client, id string) (excused bool) {
	must(t, w.Signal(os.Kill))

	harness.Eventually(t, patience, "the attempt is lost", func() bool {
		j, err := witness.Get(t.Context(), id)
		must(t, err)
		if j.GetLostAttempts() == 0 {
			return false
		}
		excused = strings.Contains(j.GetError(), "during its shutdown")
		for _, a := range j.GetAttempts() {
			excused = excused || strings.Contains(a.GetError(), "during its shutdown")
		}
		return true
	})
	return excused
}

// The first announcement is lost, and the worker has no free slot.
func deathInADrainIsExcused(r *rig) {
	var announcements, heard atomic.Int32
	addr := r.proxy(func(c call) *answer {
		lease := &fairleadv1.LeaseRequest{}
		if c.procedure != "Lease" || c.decode(c.body, lease) != nil || !lease.GetLeaving() {
			return c.forward()
		}
		if announcements.Add(1) == 1 {
			return nil
		}
		defer heard.Add(1)
		return c.forward()
	})
	w := r.work(request{Addr: addr, Slots: 1, Lease: floatingLease})
	id, _ := r.startGated(w, "hang")

	must(r, w.Signal(syscall.SIGTERM))
	harness.Eventually(r, patience, "the cell hears of the drain", func() bool {
		return heard.Load() > 1
	})
	equal(r, "the death is excused", killAndJudge(r.T, w, r.witness, id), true)
}

func deathWhileBlockedIsNotExcused(r *rig) {
	w := r.work(request{Lease: floatingLease})
	id, _ := r.startGated(w, "block")

	harness.Pause(r, seconds(blockedFor))
	equal(r, "the death is excused", killAndJudge(r.T, w, r.witness, id), false)
}

// A shared worker tells its gateway that it is leaving in both cases.
func TestOnlyADrainExcusesASharedWorkersDeath(t *testing.T) {
	eachLanguageWithTwoCells(t, func(c twoCells) {
		if c.language == "python" {
			c.language = "asyncio" // threads have no event loop to block
		}

		for tenant, drains := range map[string]bool{"a": false, "b": true} {
			w := c.start("worker", request{Do: "work", Lease: floatingLease})
			operation := map[bool]string{false: "block", true: "hang"}[drains]
			gate := strconv.Quote(filepath.Join(c.t.TempDir(), "gate"))
			id := c.submit(tenant, job{Operation: operation, JSON: gate})[0]
			w.await(id, "started")

			if drains {
				must(c.t, w.Signal(syscall.SIGTERM))
			}
			harness.Pause(c.t, seconds(blockedFor))
			witness := c.Client(tenant)
			equal(c.t, "the death is excused", killAndJudge(c.t, w, witness, id), drains)

			_, _, err := witness.Cancel(c.t.Context(), id)
			must(c.t, err)
		}
	})
}
