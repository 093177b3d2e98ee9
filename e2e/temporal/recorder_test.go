package temporal

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// recorder runs a scene's jobs and records their start times, so that no figure depends on a
// system's own metrics.
type recorder struct {
	jobs []job

	mu     sync.Mutex
	began  time.Time
	starts map[int]float64 // of the first attempt, by index in jobs
}

func newRecorder(jobs []job) *recorder {
	return &recorder{jobs: jobs, starts: map[int]float64{}}
}

func (r *recorder) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.began = time.Now()
}

func (r *recorder) now() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.began).Seconds()
}

func (r *recorder) started() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.starts)
}

// sleepUntil returns false if the context ends first.
func (r *recorder) sleepUntil(ctx context.Context, t float64) bool {
	return client.Pause(ctx, time.Duration(max(0, t-r.now())*float64(time.Second))) == nil
}

// run occupies the caller's slot for the job's run time.
func (r *recorder) run(ctx context.Context, id int) {
	start := r.now()
	r.mu.Lock()
	if _, repeated := r.starts[id]; !repeated {
		r.starts[id] = start
	}
	r.mu.Unlock()
	r.sleepUntil(ctx, start+r.jobs[id].runTime)
}

// metrics summarizes the time from contentionStart to arrivalsEnd, by unit. Waits exclude the
// flood's jobs. A job that never started counts with its wait at the end of the scene.
func (r *recorder) metrics() map[string]float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	var waits []float64
	var busy, floodBusy, unstarted float64
	for id, j := range r.jobs {
		start, started := r.starts[id]
		if !started {
			start = sceneEnd
		}
		slotTime := max(0, min(start+j.runTime, arrivalsEnd)-max(start, contentionStart))
		busy += slotTime
		switch {
		case j.tenant == floodTenant:
			floodBusy += slotTime
		case j.arrival >= contentionStart:
			waits = append(waits, start-j.arrival)
			if !started {
				unstarted++
			}
		}
	}
	slices.Sort(waits)
	return map[string]float64{
		"wait-p50-s":    waits[len(waits)/2],
		"wait-p95-s":    waits[len(waits)*95/100],
		"unstarted":     unstarted,
		"busy-%":        100 * busy / (slots * (arrivalsEnd - contentionStart)),
		"flood-share-%": 100 * floodBusy / busy,
		"flood-slots":   floodBusy / (arrivalsEnd - contentionStart),
	}
}

func TestMetrics(t *testing.T) {
	r := newRecorder([]job{
		{tenant: floodTenant, arrival: 0, runTime: 100}, // clipped at both ends
		{tenant: "a", arrival: 1, runTime: 1},           // before the contention
		{tenant: "a", arrival: 10, runTime: 20},
		{tenant: "a", arrival: 20, runTime: 20},
		{tenant: "a", arrival: 30, runTime: 1}, // never starts
	})
	r.starts = map[int]float64{0: 0, 1: 8, 2: 11, 3: 22}
	want := map[string]float64{
		"wait-p50-s": 2, "wait-p95-s": 25, "unstarted": 1, "busy-%": 12.5, "flood-share-%": 50,
		"flood-slots": 1,
	}
	if got := r.metrics(); !maps.Equal(got, want) {
		t.Errorf("the metrics are %v, want %v", got, want)
	}
}
