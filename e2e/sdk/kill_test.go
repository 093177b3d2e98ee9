package sdk

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// TestKills kills server, worker and application in turn, while jobs flow. The application resumes
// a little before the last job that it knows to be accepted, as one with a checkpoint does.
func TestKills(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	loops, err := strconv.Atoi(cmp.Or(os.Getenv("FAIRLEAD_KILL_LOOPS"), "2"))
	must(t, err)
	inEachLanguage(t, func(t *testing.T, language string) {
		k := &kills{rig: newRig(t, language)}
		k.run(loops)
		k.audit()
	})
}

type kills struct {
	*rig
	ids       []string     // acknowledged IDs, by idempotency key
	finished  sync.Map     // for each job id, the attempt whose success the server accepted
	successes atomic.Int64 // accepted by the server
}

func (k *kills) run(loops int) {
	working := request{Addr: k.proxy(k.recordSuccesses), Lease: shortLease}
	// The pause bounds the number of jobs on any machine. It also makes a kill likely to fall
	// between a job's acceptance and the application's knowing it.
	paced := k.proxy(func(c call) *answer {
		if a := c.forward(); client.Pause(c.Context(), 5*time.Millisecond) == nil {
			return a
		}
		return nil
	})
	w := k.work(working)
	for range loops {
		from := max(0, len(k.ids)-streamWidth)
		application := k.start(request{Do: "stream", Addr: paced, From: from})
		k.awaitProgress(application)
		k.server.Kill()
		k.server.Start()
		k.awaitProgress(application)
		w.Kill()
		w = k.work(working)
		k.awaitProgress(application)
		application.Kill()
		k.note(from, application.printed())
	}
	// These jobs may have been accepted although their responses were lost.
	k.note(len(k.ids), k.do(request{Do: "submit", Jobs: keyed(len(k.ids), streamWidth)}))
}

// awaitProgress returns at a random moment after both application and worker have made progress.
func (k *kills) awaitProgress(application *driver) {
	submitted, finished := len(application.printed()), k.successes.Load()
	harness.Eventually(k, patience, "jobs flow", func() bool {
		return len(application.printed()) > submitted && k.successes.Load() > finished
	})
	harness.Pause(k, rand.N(50*time.Millisecond))
}

func (k *kills) note(from int, events []event) {
	for i, id := range accepted(k, len(events), events) {
		if from+i == len(k.ids) {
			k.ids = append(k.ids, id)
		}
		equal(k, "the job of a repeated key", id, k.ids[from+i])
	}
}

// recordSuccesses records the successes that the server accepts from the worker.
func (k *kills) recordSuccesses(c call) *answer {
	a := c.forward()
	if c.procedure != "Report" || a.Code != http.StatusOK {
		return a
	}
	req, resp := &fairleadv1.ReportRequest{}, &fairleadv1.ReportResponse{}
	if err := cmp.Or(c.decode(c.body, req), c.decode(a.Body.Bytes(), resp)); err != nil {
		k.Error(err)
	}
	for i, result := range resp.GetResults() {
		o := req.GetOutcomes()[i]
		if o.GetSuccess() == nil || result.GetRejection() != nil {
			continue
		}
		k.successes.Add(1)
		attempt := o.GetSuccess().GetResult().GetJson()
		if first, _ := k.finished.LoadOrStore(o.GetJobId(), attempt); first != attempt {
			k.Errorf("%s finished twice: attempts %s and %s", o.GetJobId(), first, attempt)
		}
	}
	return a
}

func (k *kills) audit() {
	ctx, cancel := context.WithTimeout(k.Context(), patience)
	defer cancel()
	jobs, err := k.witness.WaitAll(ctx, k.ids)
	must(k, err)
	again := 0
	for key, j := range jobs {
		equal(k, "the key", j.GetIdempotencyKey(), strconv.Itoa(key))
		equal(k, "the state of "+j.GetId(), stateOf(j), "succeeded")
		if attempt, heard := k.finished.Load(j.GetId()); heard {
			equal[any](k, "the attempt that counts", j.GetResult().GetJson(), attempt)
		}
		if j.GetAttempt() > 1 {
			again++
		}
	}
	equal(k, "jobs", k.count(), len(k.ids))
	k.Logf("%d jobs, %d leased again, none lost, none finished twice", len(jobs), again)
}
