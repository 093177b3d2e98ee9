package world

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	sdk "github.com/fairlead/fairlead/dataplane/client"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var (
	churnSeeds  = flag.String("churn.seeds", "1", "run the TestChurn scenes with these `seeds`")
	churnShapes = flag.String("churn.shapes", "",
		"run them on these `shapes` instead of their own; see runChurn")
)

// churnRig is a cluster whose fleet changes. Its workers have the default drain timeout, and their
// handlers end with them. It records every run of a job, and not only the first.
type churnRig struct {
	*cellsRig
	size     int        // the slots of a worker
	machines []*machine // the first workers
	launched atomic.Int64
	killed   atomic.Int64 // by jobs
	repaired atomic.Bool  // the killers have become harmless

	runs []*jobRun // isolationRig.mu guards it
}

// machine sends SIGTERM or SIGKILL to a worker.
type machine struct {
	number     int
	stop, kill context.CancelFunc
}

type jobRun struct {
	group      string
	machine    *machine
	start, end float64 // end is infinite while the job runs
	finished   bool
}

var everydayJobs = jobKind{"notify", pb.Class_CLASS_INTERACTIVE, 1, 4}

// runChurn runs a scene on each shape, such as 2:4x8 for two cells and four workers of eight slots.
// A suffix such as :2 gives the number of gateways.
func runChurn(t *testing.T, name, shapes string, scene func(*churnRig)) {
	t.Helper()
	eachChurn(t, name, shapes, func(_ *testing.T, run churnRunner) { run(scene) })
}

// churnRunner runs a scene on a new cluster.
type churnRunner func(scene func(*churnRig))

// eachChurn is like runChurn, for a test that needs several runs of each shape and seed.
func eachChurn(t *testing.T, name, shapes string, test func(*testing.T, churnRunner)) {
	t.Helper()
	for shape := range strings.FieldsSeq(cmp.Or(*churnShapes, shapes)) {
		for _, seed := range parseRanges(t, *churnSeeds) {
			var workers, size int
			l := layout{seed: uint64(seed)}
			must(fmt.Sscanf(shape+":1", "%d:%dx%d:%d", &l.cells, &workers, &size, &l.gateways))

			t.Run(fmt.Sprint(name, "/", shape, "/", seed), func(t *testing.T) {
				t.Parallel()
				test(t, func(scene func(*churnRig)) {
					runCells(t, l, func(r *cellsRig) { scene(r.withChurn(workers, size)) })
				})
			})
		}
	}
}

// withChurn starts the workers of a layout that has none.
func (r *cellsRig) withChurn(workers, size int) *churnRig {
	c := &churnRig{cellsRig: r, size: size}
	r.slots = float64(workers * size)
	r.spread("idle", max(2, r.layout.cells))
	for range workers {
		c.machines = append(c.machines, c.launch())
	}
	r.sleepUntil(2)
	if *verbose {
		r.tasks.Go(c.logWorkers)
	}
	return c
}

// launch starts a worker.
func (r *churnRig) launch() *machine {
	alive, kill := context.WithCancel(r.alive)
	running, stop := context.WithCancel(alive)
	m := &machine{int(r.launched.Add(1)), stop, kill}

	handle := func(ctx context.Context, task *sdkworker.Task) (sdk.Payload, error) {
		if alive.Err() != nil {
			return sdk.Payload{}, alive.Err()
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(alive, cancel)()

		r.runJob(ctx, m, task)
		return sdk.Payload{}, ctx.Err()
	}

	spec := workerSpec{slots: r.size}
	w := r.newWorker(alive, m.number, spec, handle, sdkworker.DrainTimeoutDefault)
	r.tasks.Go(func() {
		if err := w.Run(running); running.Err() == nil {
			r.fail("no worker stops", "%v", err)
		}
	})
	return m
}

// runJob is the handler. A job of the group "killer" ends by killing its worker, which restarts.
func (r *churnRig) runJob(ctx context.Context, m *machine, task *sdkworker.Task) {
	r.mu.Lock()
	j := r.jobs[must(strconv.Atoi(task.Labels["n"]))]
	j.started = min(j.started, r.now())
	run := &jobRun{group: j.group, machine: m, start: r.now(), end: math.Inf(1)}
	r.runs = append(r.runs, run)
	r.mu.Unlock()

	finished := pause(ctx, inSeconds(j.run))

	r.mu.Lock()
	defer r.mu.Unlock()
	run.end, run.finished = r.now(), finished
	if finished && j.group == "killer" && !r.repaired.Load() {
		r.killed.Add(1)
		m.kill()
		r.tasks.Go(func() {
			if pause(r.alive, restartDelay) {
				r.launch()
			}
		})
	}
}

func (r *churnRig) sleep(seconds float64) bool { return r.sleepUntil(r.now() + seconds) }

// restartCell takes the n-th cell down for five seconds. Submissions wait meanwhile.
func (r *churnRig) restartCell(n int) {
	r.outage.Store(true)
	defer r.outage.Store(false)
	r.sleep(0.2)

	r.nodes[r.in(n)].crash()
	r.sleep(5)
	r.nodes[r.in(n)].start()
}

// deploy replaces the workers by quarters. The new ones start five seconds before or after the old
// ones are told to stop.
func (r *churnRig) deploy(startFirst bool) {
	for old := range slices.Chunk(r.machines, max(1, len(r.machines)/4)) {
		for _, starts := range []bool{startFirst, !startFirst} {
			for _, m := range old {
				if starts {
					r.launch()
				} else {
					m.stop()
				}
			}
			r.sleep(5)
		}
	}
}

// addBadMachine adds a worker that dies some seconds after each start, whatever it runs.
func (r *churnRig) addBadMachine(lives, rests float64) {
	r.tasks.Go(func() {
		for r.sleep(rests) {
			m := r.launch()
			r.sleep(lives)
			m.kill()
		}
	})
}

// runTally sums up a group's runs.
type runTally struct {
	finished, lost int
	slots          float64 // the mean number that they held
	wasted         float64 // the part of slots that the lost runs held
}

func (x runTally) useful() float64 { return x.slots - x.wasted }

func (x runTally) String() string {
	return fmt.Sprintf("%d runs finished and %d lost on %.1f slots", x.finished, x.lost, x.slots)
}

func (r *churnRig) tally(group string, since float64) (x runTally) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	for _, run := range r.runs {
		if run.group != group || run.end < since {
			continue
		}

		slots := (min(now, run.end) - max(since, run.start)) / (now - since)
		x.slots += slots
		if run.finished {
			x.finished++
		} else if run.end <= now {
			x.lost++
			x.wasted += slots
		}
	}
	return x
}

// runningOn counts a group's running jobs on a worker.
func (r *churnRig) runningOn(m *machine, group string) (jobs int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, run := range r.runs {
		if run.machine == m && run.group == group && run.end > r.now() {
			jobs++
		}
	}
	return jobs
}

func (r *churnRig) isRestricted(operation string) bool {
	named := func(p *pb.Problem) bool { return p.GetName() == operation }
	return slices.ContainsFunc(r.throttled(), named)
}

// restrictedUntil waits, and returns the percentage of that time in which an operation is restricted.
func (r *churnRig) restrictedUntil(operation string, until float64) int {
	samples, restricted := 0, 0
	for ; r.now() < until && r.sleep(5); samples++ {
		if r.isRestricted(operation) {
			restricted++
		}
	}
	return 100 * restricted / max(1, samples)
}

// logWorkers shows where the floods' jobs run.
func (r *churnRig) logWorkers() {
	for r.sleep(5) {
		floods := map[int]int{}
		r.mu.Lock()
		for _, run := range r.runs {
			if strings.HasPrefix(run.group, "flood") && run.end > r.now() {
				floods[run.machine.number]++
			}
		}
		r.mu.Unlock()
		r.Logf("%3.0f s: p95 %.1f s, floods by worker %v", r.now(), r.p95("quiet", r.now()-5), floods)
	}
}
