package crash

import (
	"math/rand/v2"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func durationOf(d time.Duration) *durationpb.Duration { return durationpb.New(d) }

// audit compares the server's state with the ledger under load. Every acknowledged job must exist
// under its idempotency key, and finished jobs must keep their outcome. It also checks the results
// of sample finished jobs, or of all if sample is negative.
func (l *load) audit(rng *rand.Rand, sample int) {
	l.t.Helper()
	acked, before := l.ledger.snapshot() // first, because the list may miss later changes
	listed := make(map[string]*fairleadv1.Job, len(acked))
	for _, tenant := range tenants() {
		keys := map[string]string{}
		for job, err := range l.clients[tenant].List(l.t.Context(), client.Filter{PageSize: 500}) {
			if err != nil {
				l.t.Fatalf("listing jobs: %v", err)
			}
			if other, twice := keys[job.GetIdempotencyKey()]; twice && other != job.GetId() {
				l.t.Errorf("tenant %s has jobs %s and %s under one key", tenant, other, job.GetId())
			}
			keys[job.GetIdempotencyKey()] = job.GetId()
			if l.ledger.find(tenant, job) == nil {
				l.t.Errorf("tenant %s has job %s, which was never submitted", tenant, job.GetId())
			}
			listed[job.GetId()] = job
		}
	}
	var ended []*entry
	for _, e := range acked {
		job := listed[e.id]
		if job == nil {
			l.t.Errorf("job %s of key %s was acknowledged and is lost",
				e.id, nameOf(e.tenant, e.key))
			continue
		}
		if before[e] || client.Ended(job.GetState()) {
			l.ledger.recordFinished(e, job, false)
			ended = append(ended, e)
		}
	}
	if sample >= 0 {
		rng.Shuffle(len(ended), func(i, j int) { ended[i], ended[j] = ended[j], ended[i] })
		ended = ended[:min(sample, len(ended))]
	}
	l.auditResults(ended)
}

// auditResults checks jobs with their results.
func (l *load) auditResults(entries []*entry) {
	const readers = 8
	next := make(chan *entry)
	var wg sync.WaitGroup
	for range readers {
		wg.Go(func() {
			for e := range next {
				job, err := l.clients[e.tenant].Get(l.t.Context(), e.id)
				if err != nil {
					l.t.Errorf("reading job %s: %v", e.id, err)
					continue
				}
				l.ledger.recordFinished(e, job, true)
			}
		})
	}
	for _, e := range entries {
		next <- e
	}
	close(next)
	wg.Wait()
}

// auditAll audits all finished jobs before and after a kill, and requires equal results.
func (l *load) auditAll(rng *rand.Rand) {
	l.t.Helper()
	for range 2 {
		l.audit(rng, -1)
		l.server.Kill()
		l.server.Start()
	}
	acked, _ := l.ledger.snapshot()
	status, err := l.server.Status(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	n := status.GetJobs()
	if got := n.GetSucceeded() + n.GetCancelled(); got != int64(len(acked)) {
		l.t.Errorf("%d jobs were acknowledged; of the server's %d succeeded and %d are cancelled",
			len(acked), n.GetSucceeded(), n.GetCancelled())
	}
}
