package temporal

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// All times in this package are in seconds, counted from the start of a scene.
const (
	// Until contentionStart, only the flood or only the other tenants submit jobs.
	contentionStart = 10.0
	arrivalsEnd     = 50.0
	sceneEnd        = 55.0

	floodTenant  = "flood"
	quietTenants = 10
	// backlogJobs is the initial size of a backlog.
	backlogJobs = 100

	traceFile       = "../world/testdata/llm-requests.csv"
	secondsPerToken = 0.005
)

var operations = []string{"export", "notify", "generate"}

var scenes = []struct {
	name  string
	build func(*workload)
}{
	{"long-flood", func(w *workload) {
		w.quietJobs(0)
		w.backlog(floodTenant, "export", contentionStart, slots, w.around(30))
	}},
	{"short-flood", func(w *workload) {
		w.quietJobs(0)
		w.backlog(floodTenant, "export", contentionStart, slots, w.around(1))
	}},
	{"bursts", func(w *workload) {
		w.bursts()
		w.backlog(floodTenant, "export", contentionStart, slots, w.around(30))
	}},
	{"flood-first", func(w *workload) {
		const interval = 0.1
		runTime := w.around(30)
		for i := range backlogJobs {
			w.add(floodTenant, "export", float64(i)*interval, runTime())
		}
		w.quietJobs(contentionStart)
	}},
	{"two-backlogs", func(w *workload) {
		w.backlog(floodTenant, "export", 0, slots, w.around(4))
		// The second tenant offers a little more than its half.
		w.backlog(tenantName(0), "notify", 0, 0.6*slots, w.around(0.4))
	}},
	{"llm-trace", (*workload).llmTrace},
}

type job struct {
	tenant, operation string
	arrival, runTime  float64
}

// workload generates a scene's jobs. Each tenant's jobs are in order of arrival.
type workload struct {
	tb   testing.TB
	rand *rand.Rand
	jobs []job
}

func tenantName(i int) string { return fmt.Sprint("tenant-", i) }

func (w *workload) add(tenant, operation string, arrival, runTime float64) {
	w.jobs = append(w.jobs, job{tenant, operation, arrival, runTime})
}

// around returns a source of run times that are uniform within half of the mean. Equal run times
// would free all slots at once.
func (w *workload) around(mean float64) func() float64 {
	return func() float64 { return mean * (0.5 + w.rand.Float64()) }
}

// quietJobs adds Poisson arrivals of short jobs, which need less than one slot in all.
func (w *workload) quietJobs(from float64) {
	const perSecond = 4
	runTime := w.around(0.1)
	for t := from; t < arrivalsEnd; t += w.rand.ExpFloat64() / perSecond {
		w.add(tenantName(w.rand.IntN(quietTenants)), "notify", t, runTime())
	}
}

// bursts has one tenant after another submit a few longer jobs at once.
func (w *workload) bursts() {
	const jobs, interval = 3, 4.0
	runTime := w.around(3)
	for t := 0.0; t < arrivalsEnd; t += interval {
		tenant := tenantName(w.rand.IntN(quietTenants))
		for range jobs {
			w.add(tenant, "generate", t, runTime())
		}
	}
}

// backlog adds a burst, and then enough jobs to occupy load slots. Submitting all of them at once
// would measure the submission rate instead of the scheduler.
func (w *workload) backlog(tenant, operation string, from, load float64, runTime func() float64) {
	for range backlogJobs {
		w.add(tenant, operation, from, runTime())
	}
	for t := from; t < arrivalsEnd; {
		length := runTime()
		w.add(tenant, operation, t, length)
		t += length / load
	}
}

// llmTrace replays recorded LLM requests beside a backlog that is sampled from them. The trace has
// no tenants, so they follow a Zipf distribution.
func (w *workload) llmTrace() {
	text, err := os.ReadFile(traceFile)
	must(w.tb, err)
	reader := csv.NewReader(bytes.NewReader(text))
	reader.Comment = '#'
	rows, err := reader.ReadAll()
	must(w.tb, err)

	zipf := rand.NewZipf(w.rand, 1.1, 2, quietTenants-1)
	var runTimes []float64
	for _, row := range rows {
		arrival, err := strconv.ParseFloat(row[0], 64)
		must(w.tb, err)
		tokens, err := strconv.ParseFloat(row[1], 64)
		must(w.tb, err)
		runTime := tokens * secondsPerToken
		runTimes = append(runTimes, runTime)
		if arrival < arrivalsEnd {
			w.add(tenantName(int(zipf.Uint64())), "generate", arrival, runTime)
		}
	}
	w.backlog(floodTenant, "generate", contentionStart, slots, func() float64 {
		return runTimes[w.rand.IntN(len(runTimes))]
	})
}
