package fleet_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement/fleet"
)

const (
	start       = cell.Instant(1e18)
	workerSlots = 4
	slo         = 5 * time.Second
)

var offer = fleet.Offer{Operations: []cell.Operation{"email"}, Classes: [2]bool{true, true}}

// simulation runs jobs in cells whose workers a real Fleet assigns. Each cell has a group of quiet
// tenants, whose jobs go first, and one large tenant. It serves only to count moves in fleets that
// are too large for e2e/world, which tests isolation with real cells.
type simulation struct {
	step, runTime time.Duration
	restartDelay  time.Duration // of a killed worker

	rand     *rand.Rand
	fleet    *fleet.Fleet
	now      cell.Instant
	cells    []*simCell
	workers  []*simWorker
	sessions int
	moves    int
}

type simCell struct {
	id             cell.ID
	quiet, large   lane
	crashesWorkers bool // the large tenant's jobs kill their workers
	finished       int
}

type lane struct {
	demand  float64 // in slots
	ready   []cell.Instant
	running int
	waits   [64]int // by steps
}

type simWorker struct {
	session    string
	cell       *simCell
	nextAssign cell.Instant // when it next calls Assign
	jobs       []simJob
}

type simJob struct {
	cell *simCell
	lane *lane
	ends cell.Instant
}

func newSimulation(seed uint64, cells, workers int, step, runTime time.Duration) *simulation {
	s := &simulation{
		step: step, runTime: runTime, now: start, rand: rand.New(rand.NewPCG(seed, 0)),
		fleet: fleet.New(fleet.DefaultConfig(), start),
	}
	for i := range cells {
		s.cells = append(s.cells, &simCell{id: cell.ID(fmt.Sprintf("cell-%02d", i))})
	}
	for range workers {
		s.workers = append(s.workers, &simWorker{})
		s.restart(s.workers[len(s.workers)-1], time.Duration(s.rand.Int64N(int64(10*time.Second))))
	}
	return s
}

func (s *simulation) restart(w *simWorker, after time.Duration) {
	for _, j := range w.jobs {
		j.lane.running--
	}
	s.sessions++
	*w = simWorker{session: fmt.Sprint("worker-", s.sessions), nextAssign: s.now.Add(after)}
}

// run advances the time and returns the fraction of slots that were busy.
func (s *simulation) run(d time.Duration) (busy float64) {
	for end := s.now.Add(d); s.now < end; s.now = s.now.Add(s.step) {
		if s.now.Sub(start)%fleet.DefaultConfig().Tick() == 0 {
			s.measure()
		}
		for _, c := range s.cells {
			s.submit(&c.quiet)
			s.submit(&c.large)
		}
		for _, w := range s.workers {
			s.finish(w)
		}
		for range workerSlots { // a cell dispatches jobs to its workers in turn
			for _, w := range s.workers {
				s.lease(w)
			}
		}
		for _, w := range s.workers {
			busy += float64(len(w.jobs))
			s.assign(w)
		}
	}
	return busy / float64(d/s.step) / float64(len(s.workers)*workerSlots)
}

// submit adds Poisson arrivals, up to a backlog limit.
func (s *simulation) submit(l *lane) {
	mean := l.demand * float64(s.step) / float64(s.runTime)
	for t := s.rand.ExpFloat64(); t < mean && len(l.ready) < 5000; t += s.rand.ExpFloat64() {
		l.ready = append(l.ready, s.now)
	}
}

func (s *simulation) finish(w *simWorker) {
	w.jobs = slices.DeleteFunc(w.jobs, func(j simJob) bool {
		if j.ends <= s.now {
			j.lane.running--
			j.cell.finished++
		}
		return j.ends <= s.now
	})
}

func (s *simulation) lease(w *simWorker) {
	c := w.cell
	if c == nil || len(w.jobs) == workerSlots || len(c.quiet.ready)+len(c.large.ready) == 0 {
		return
	}
	l := &c.quiet
	if len(l.ready) == 0 {
		l = &c.large
		if c.crashesWorkers {
			s.restart(w, s.restartDelay)
			return
		}
	} else {
		l.waits[min(63, s.now.Sub(l.ready[0])/s.step)]++
	}
	l.ready = l.ready[1:]
	l.running++
	steps := 1 + s.rand.Int64N(2*int64(s.runTime/s.step)-1)
	w.jobs = append(w.jobs, simJob{c, l, s.now.Add(time.Duration(steps) * s.step)})
}

func (s *simulation) assign(w *simWorker) {
	if s.now < w.nextAssign {
		return
	}
	req := fleet.Worker{Offer: offer, Session: w.session, Slots: workerSlots, Busy: len(w.jobs)}
	if w.cell != nil {
		req.Cell = w.cell.id
	}
	a, err := s.fleet.Assign(s.now, req)
	if err != nil {
		panic(err)
	}
	w.nextAssign = s.now.Add(fleet.DefaultConfig().Interval)
	if a.Cell == req.Cell {
		return
	}
	if w.cell != nil {
		s.moves++
	}
	w.cell = s.cells[slices.IndexFunc(s.cells, func(c *simCell) bool { return c.id == a.Cell })]
}

// measure reports each lane's running and ready jobs as its demand.
func (s *simulation) measure() {
	demand := func(l *lane) float64 { return float64(l.running + len(l.ready)) }
	var cells []fleet.Cell
	for _, c := range s.cells {
		u := usage(demand(&c.quiet), demand(&c.large))
		cells = append(cells, fleet.Cell{ID: c.id, Active: true, Open: true, Usage: u})
	}
	s.fleet.Update(s.now, cells)
}

// quietP95 returns the highest p95 wait of any cell's quiet tenants since the last call.
func (s *simulation) quietP95() (worst time.Duration) {
	for _, c := range s.cells {
		all, longer := 0, 0
		for _, n := range c.quiet.waits {
			all += n
		}
		for steps, n := range slices.Backward(c.quiet.waits[:]) {
			longer += n
			if longer*20 > all {
				worst = max(worst, time.Duration(steps)*s.step)
				break
			}
		}
		clear(c.quiet.waits[:])
	}
	return worst
}
