package mover

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

var (
	canaryMoves  = flag.Int("canary.moves", 1, "moves for each scene and rate of TestCanaryErrors")
	canaryJitter = flag.Bool("canary.jitter", false,
		"use the default retry policy, whose jitter has no seed, instead of a retry in every tick")
)

// canaryTick is the interval at which jobs arrive and workers poll.
const canaryTick = time.Second

// canaryScene describes a tenant's jobs during a move with the default options.
type canaryScene struct {
	name  string
	rates []float64 // jobs a second in each class

	usual     float64 // the share of attempts that fail in any cell
	broken    float64 // the share that the target's workers fail; if set, the move is bad
	noRetries bool
	only      cell.Class // the only class with jobs, or 0
	shared    bool       // both cells have the same workers
	failovers bool       // the mover restarts every 17 s
	framework bool       // each retry is a new batch job in the next tick, as under Celery

	badJobs int // arrive together, 5 s after the first switch, and always fail
	// Every attempt fails during the outage. Its start counts from the first switch.
	outageStart, outage time.Duration
}

// At least 95 % of the moves to broken workers are reversed, and at most 1 % of the healthy ones.
func TestCanaryErrors(t *testing.T) {
	all, rare := []float64{0.2, 1, 3, 30}, []float64{0.2, 1, 3}
	for _, scene := range []canaryScene{
		{name: "broken", rates: all, broken: 1, usual: 0.1},
		{name: "broken without retries", rates: all, broken: 1, usual: 0.1, noRetries: true},
		{name: "broken with one class", rates: rare, broken: 1, only: cell.ClassInteractive},
		{name: "broken with failovers", rates: rare, broken: 1, failovers: true},
		{name: "broken under a framework", rates: rare[:2], broken: 1, framework: true},
		{name: "half broken", rates: []float64{3}, broken: 0.5},

		{name: "healthy", rates: all, usual: 0.1},
		{name: "healthy without retries", rates: all, usual: 0.1, noRetries: true},
		{name: "failovers", rates: rare, usual: 0.1, failovers: true},
		{name: "half always fail", rates: rare, usual: 0.5},
		{name: "all always fail", rates: rare, usual: 1},
		{name: "one bad job", rates: rare, usual: 0.1, badJobs: 1},
		{name: "one bad task", rates: rare[:2], badJobs: 1, framework: true},
		{name: "twenty bad jobs", rates: rare, badJobs: 20},
		{name: "brief outage", rates: rare, outageStart: 35 * time.Second, outage: 8 * time.Second},
		{
			// At the lowest rate, the source may run too few jobs to show the outage.
			name: "outage while split", rates: rare[1:],
			outageStart: 5 * time.Second, outage: time.Hour,
		},
		{
			name: "outage with shared workers", rates: rare, shared: true,
			outageStart: 35 * time.Second, outage: time.Hour,
		},
	} {
		for _, rate := range scene.rates {
			t.Run(fmt.Sprintf("%s/%g", scene.name, rate), func(t *testing.T) {
				if testing.Short() && rate != 1 {
					t.Skip("one rate is enough for the race detector")
				}
				scene.measure(t, rate, *canaryMoves)
			})
		}
	}
}

func (s canaryScene) measure(t *testing.T, rate float64, moves int) {
	var reversed int
	var took time.Duration
	for seed := range uint64(moves) {
		synctest.Test(t, func(t *testing.T) {
			r := startCanaryMove(t, s, rate, seed).play()
			took += r.Entered.Sub(r.Created)
			if r.State != migrate.CutOver {
				reversed++
			}
		})
	}

	t.Logf("%d of %d moves were reversed; a move took %.0f s on average",
		reversed, moves, took.Seconds()/float64(moves))
	if s.broken > 0 && 100*reversed < 95*moves {
		t.Error("fewer than 95 % of the bad moves were reversed")
	}
	if s.broken == 0 && 100*reversed > moves {
		t.Error("more than 1 % of the healthy moves were reversed")
	}
}

// canaryMove is one move of acme from cell a to cell b.
type canaryMove struct {
	*fakeControl

	t      *testing.T
	scene  canaryScene
	rate   float64
	random *rand.Rand
	nodes  realCells
}

func (m *canaryMove) SharedWorkers(migrate.Record) bool { return m.scene.shared }

func startCanaryMove(t *testing.T, s canaryScene, rate float64, seed uint64) *canaryMove {
	m := &canaryMove{
		fakeControl: newFakeControl(), t: t, scene: s, rate: rate,
		random: rand.New(rand.NewPCG(seed, 1)),
		nodes:  realCells{"a": startRealCell(t, "a"), "b": startRealCell(t, "b")},
	}

	acme := []tenancy.TenantPolicy{{Tenant: "acme", Weight: cell.WeightDefault, Epoch: 1}}
	if err := m.nodes["a"].Configure(t.Context(), nil, acme); err != nil {
		t.Fatal(err)
	}
	return m
}

func (*canaryMove) Policies(migrate.Record) (*pb.TenantPromise, *pb.OrganizationPromise, error) {
	return &pb.TenantPromise{Tenant: "acme", Weight: int64(cell.WeightDefault), Epoch: 1}, nil, nil
}

// play returns the record once the move has cut over or is being reversed.
func (m *canaryMove) play() migrate.Record {
	const warmUp, failoverEvery, ticksMax = 20, 17, 600

	stop := m.startMover()
	defer func() { stop() }()

	for tick := range ticksMax {
		if tick == warmUp {
			m.declare(m.t, "m", "acme", "a", "b", func(o *migrate.Options) {
				*o = migrate.DefaultOptions()
			})
		}
		if m.scene.failovers && tick%failoverEvery == 0 {
			stop()
			stop = m.startMover()
		}

		time.Sleep(canaryTick)
		synctest.Wait()
		r, _ := m.Record("m")
		if r.State > migrate.Ramping {
			return r
		}
		if !lanePaused(&r) {
			m.runJobs(&r)
		}
	}

	m.t.Fatalf("the move is still %s", m.state("m"))
	return migrate.Record{}
}

func (m *canaryMove) startMover() (stop func()) {
	mover, err := New(Config{Control: m, Cells: m.nodes, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		m.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = mover.Run(ctx) }) // a failure shows as a move that does not end
	return func() {
		cancel()
		running.Wait()
	}
}

// runJobs submits the jobs of one tick, which arrive at random, and runs all that are ready.
func (m *canaryMove) runJobs(r *migrate.Record) {
	s := &m.scene
	var sinceSwitch time.Duration
	if at := r.Lanes[cell.ClassBatch.Index()].ActivatedAt; at != 0 {
		sinceSwitch = time.Since(at.Time())
	}

	for _, class := range cell.Classes() {
		n, expected := 0, m.rate*canaryTick.Seconds()
		for at := m.random.ExpFloat64(); at < expected; at += m.random.ExpFloat64() {
			n++
		}
		if s.only == 0 || s.only == class {
			m.submit(r, class, "good", n)
		}
	}
	if sinceSwitch >= 5*time.Second {
		m.submit(r, cell.ClassBatch, "bad", s.badJobs)
		s.badJobs = 0
	}

	failing := s.usual
	if sinceSwitch >= s.outageStart && sinceSwitch < s.outageStart+s.outage {
		failing = 1
	}
	m.work(r, "a", failing)
	m.work(r, "b", max(failing, s.broken))
}

func (m *canaryMove) submit(r *migrate.Record, class cell.Class, operation string, n int) {
	if n == 0 {
		return
	}

	req, backoff := &pb.SubmitBatchRequest{}, durationpb.New(canaryTick/2)
	for range n {
		job := &pb.JobSpec{Operation: operation, Class: classMessage(class)}
		if m.scene.noRetries {
			job.Retry = &pb.RetryPolicy{AttemptsMax: 1}
		} else if !*canaryJitter {
			job.Retry = &pb.RetryPolicy{AttemptsMax: 8, DelayMin: backoff, DelayMax: backoff}
		}
		req.Jobs = append(req.Jobs, job)
	}

	resp, err := m.nodes[cmp.Or(r.Owner(class), "a")].Jobs().SubmitBatch(m.t.Context(), req)
	if err != nil || resp.GetResults()[n-1].GetJobId() == "" {
		m.t.Fatalf("cannot submit: %v, %v", resp, err)
	}
}

// work runs a cell's ready jobs, and fails the given share of them.
func (m *canaryMove) work(r *migrate.Record, id cell.ID, failing float64) {
	ctx, workers := context.WithValue(m.t.Context(), workerKey{}, true), m.nodes[id].Workers()
	resp, err := workers.Lease(ctx, &pb.LeaseRequest{
		Session: string(id), Operations: []string{"bad", "good"}, Slots: 500,
		Wait: durationpb.New(time.Millisecond),
	})
	if err != nil {
		m.t.Fatal(err)
	}
	if len(resp.GetLeases()) == 0 {
		return
	}

	report := &pb.ReportRequest{Session: string(id)}
	for _, lease := range resp.GetLeases() {
		outcome := &pb.Outcome{JobId: lease.GetJobId(), Token: lease.GetToken()}
		switch fails := m.random.Float64() < failing || lease.GetOperation() == "bad"; {
		case !fails:
			outcome.Result = &pb.Outcome_Success{Success: &pb.Success{}}
		case m.scene.framework:
			outcome.Result = &pb.Outcome_Success{Success: &pb.Success{RetriedError: "failed"}}
			m.submit(r, cell.ClassBatch, lease.GetOperation(), 1)
		default:
			outcome.Result = &pb.Outcome_Failure{Failure: &pb.Failure{}}
		}
		report.Outcomes = append(report.Outcomes, outcome)
	}

	if _, err := workers.Report(ctx, report); err != nil {
		m.t.Fatal(err)
	}
}
