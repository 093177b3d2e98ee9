package migration

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

const (
	tenant     = cell.TenantID("whale")
	operation  = cell.Operation("count")
	keysCount  = 40 // idempotency keys that the applications reuse
	creditMax  = cell.Cost(1000)
	jobsAtOnce = 60 // the limit on a cell's backlog
)

// simulation has a control plane, two cells, gateways, applications, workers and two competing
// migration drivers.
type simulation struct {
	t   *testing.T
	r   *rand.Rand
	now cell.Instant

	control *state.State
	index   uint64 // in the control plane's log
	cells   map[cell.ID]*node
	names   []cell.ID
	gates   [2]gateway
	drivers [2]driver
	late    []func() // messages in flight

	acked  map[ackKey]cell.JobID // acknowledged submissions
	body   map[ackKey]byte
	leases []lease
	won    map[cell.JobID]int // accepted outcomes that ended a job
	faults bool
	moves  int
	// compared counts the comparisons of a lane's digests while both cells were active.
	compared int
}

type ackKey struct {
	class cell.Class
	key   string
}

// node is a simulated cell. It does not respond until the time in down.
type node struct {
	id    cell.ID
	state *engine.State
	index uint64
	down  cell.Instant
}

// gateway holds routes, which may be stale.
type gateway struct{ homes [2]state.Assignment }

// lease is a worker's claim on a job.
type lease struct {
	job   cell.JobID
	class cell.Class
	token engine.Token
	tries int
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	t.Helper()
	w := &simulation{
		t: t, r: rand.New(rand.NewPCG(seed, 7)),
		now: cell.Instant(1_800_000_000 * time.Second.Nanoseconds()), control: state.New(),
		cells: map[cell.ID]*node{}, names: []cell.ID{"a", "b"}, acked: map[ackKey]cell.JobID{},
		body: map[ackKey]byte{}, won: map[cell.JobID]int{}, faults: true,
	}
	for _, id := range w.names {
		st, err := engine.New(engine.DefaultLimits())
		if err != nil {
			t.Fatal(err)
		}
		w.cells[id] = &node{id: id, state: st}
		w.must(command.CreateCell{Cell: id, Kind: placement.KindPooled, Replicas: 1, Time: w.now})
		c, _ := w.control.View().Cell(id)
		w.must(command.SetCellVoters{
			Cell: id, Voters: []command.Replica{{Name: "v"}}, Generation: c.Generation, Time: w.now,
		})
	}
	w.must(command.CreateTenant{
		Tenant: tenant, Time: w.now,
		Values: tenancy.TenantPolicy{
			Weight: cell.WeightDefault,
			Credit: tenancy.Credit{Max: creditMax, Refill: 1, Extra: 10},
		},
	})
	w.must(command.Assign{Tenant: tenant, Cell: "a", Time: w.now})
	p, _ := w.control.View().Tenant(tenant)
	w.apply("a", &engine.PolicyFact{Policy: p.Policy})
	for i := range w.drivers {
		w.drivers[i].w = w
	}
	return w
}

func (w *simulation) propose(c command.Command) state.Result {
	w.index++
	return w.control.Apply(w.index, c)
}

func (w *simulation) must(c command.Command) {
	w.t.Helper()
	if r := w.propose(c); r.Refused != nil {
		w.t.Fatalf("%T: %v", c, r.Refused)
	}
}

// errDown is a call without a response, whose outcome is unknown.
var errDown = errors.New("no response")

// apply puts facts into a cell's log.
func (w *simulation) apply(id cell.ID, facts ...engine.Fact) []engine.Result {
	n := w.cells[id]
	n.index++
	results := n.state.Apply(n.index, &engine.Entry{Time: w.now, Facts: facts}).Results
	for i, r := range results {
		f, ok := facts[i].(*engine.OutcomeFact)
		if ok && r.Err == nil && !r.Duplicate && r.State.Ended() {
			w.won[f.ID]++
			if w.won[f.ID] > 1 {
				w.t.Fatalf("job %v ended twice, the second time in %s", f.ID, id)
			}
		}
	}
	return results
}

// one returns true with a probability of 1/n.
func (w *simulation) one(n int) bool { return w.r.IntN(n) == 0 }

// call is a request to a cell. The request or its response may be lost, and a duplicate may arrive
// late.
func (w *simulation) call(id cell.ID, f engine.Fact) (engine.Result, error) {
	n := w.cells[id]
	if n.down > w.now {
		return engine.Result{}, errDown
	}
	if w.faults && w.one(12) {
		return engine.Result{}, errDown
	}
	if w.faults && w.one(15) {
		w.late = append(w.late, func() { w.apply(id, f) })
	}
	r := w.apply(id, f)[0]
	if w.faults && w.one(12) {
		return engine.Result{}, errDown
	}
	return r, nil
}

// deliver delivers one of the messages in flight.
func (w *simulation) deliver() {
	if len(w.late) == 0 {
		return
	}
	i := w.r.IntN(len(w.late))
	f := w.late[i]
	w.late = append(w.late[:i], w.late[i+1:]...)
	f()
}

// restart simulates a crash, which only the log survives.
func (w *simulation) restart(id cell.ID) {
	n := w.cells[id]
	snap, err := n.state.BeginSnapshot()
	if err != nil {
		w.t.Fatal(err)
	}
	var b []byte
	for err == nil {
		b, err = snap.Next(b)
	}
	st, err := engine.Restore(engine.DefaultLimits(), bytes.NewReader(b))
	if err != nil {
		w.t.Fatalf("restore %s: %v", id, err)
	}
	if st.Hash() != n.state.Hash() {
		w.t.Fatalf("the state of cell %s differs after a restart", id)
	}
	n.state = st
}

func (w *simulation) restartControl() {
	var b bytes.Buffer
	if _, err := w.control.View().WriteTo(&b); err != nil {
		w.t.Fatal(err)
	}
	st, err := state.Restore(&b)
	if err != nil {
		w.t.Fatalf("restore control: %v", err)
	}
	w.control = st
}

func class(r *rand.Rand) cell.Class { return cell.Classes()[r.IntN(2)] }

// submit sends a job along a gateway's route, possibly with an idempotency key that was used
// before.
func (w *simulation) submit() {
	c, g := class(w.r), &w.gates[w.r.IntN(2)]
	k := ackKey{c, fmt.Sprint(w.r.IntN(keysCount))}
	home := g.homes[c.Index()]
	n := w.cells[home.Cell]
	if n == nil {
		return
	}
	if jobs, _ := n.state.Live(); jobs >= jobsAtOnce {
		return
	}
	body, seen := w.body[k]
	if !seen {
		body = byte(w.r.IntN(256))
		w.body[k] = body
	}
	var id cell.JobID
	for i := range id {
		id[i] = byte(w.r.UintN(256))
	}
	f := &engine.SubmitFact{
		ID: id, Tenant: tenant, Class: c, BodyHash: [16]byte{body}, Epoch: home.Epoch,
		Spec: engine.Spec{
			Operation: operation, Key: k.key, Retention: time.Hour,
			Retry: engine.Retry{AttemptsMax: 5},
		},
	}
	if w.one(5) {
		f.Spec.NotBefore = w.now.Add(time.Duration(w.r.IntN(5000)) * time.Millisecond)
	}
	r, err := w.call(home.Cell, f)
	switch {
	case err != nil:
	case r.Err == nil:
		if old, ok := w.acked[k]; ok && old != r.JobID {
			w.t.Fatalf("the idempotency key %v maps to both %v and %v", k, old, r.JobID)
		}
		w.acked[k] = r.JobID
	default:
		var le *engine.LaneError
		if !errors.As(r.Err, &le) && !errors.Is(r.Err, engine.ErrTenantUnknown) {
			w.t.Fatalf("submit %v at %s: %v", k, home.Cell, r.Err)
		}
		w.refresh(g)
	}
}

func (w *simulation) refresh(g *gateway) { g.homes = w.control.View().Homes(tenant) }

// grant leases ready jobs of open lanes, as a cell's leader does.
func (w *simulation) grant() {
	id := w.names[w.r.IntN(2)]
	n := w.cells[id]
	if n.down > w.now {
		return
	}
	var ready *engine.Job
	for j := range n.state.Jobs {
		if j.State == engine.Ready && j.Lane.Mode == cell.ModeOpen &&
			(ready == nil || j.Seq < ready.Seq) {
			ready = j
		}
	}
	if ready == nil {
		return
	}
	job, c := ready.ID, ready.Lane.ID.Class
	r := w.apply(id, &engine.GrantFact{ID: job, Lease: engine.Lease{
		Token: engine.Token{Nonce: w.r.Uint64()}, Session: "s", Channel: engine.ChannelLease,
		Sequence: 1, Duration: time.Minute, Charged: 3,
	}})[0]
	if r.Err != nil {
		w.t.Fatalf("grant of a ready job in an open lane: %v", r.Err)
	}
	w.leases = append(w.leases, lease{job: job, class: c, token: n.state.Job(job).Lease.Token})
}

// report completes a lease through some gateway's route, possibly more than once.
func (w *simulation) report() {
	if len(w.leases) == 0 {
		return
	}
	i := w.r.IntN(len(w.leases))
	l := w.leases[i]
	g := &w.gates[w.r.IntN(2)]
	home := g.homes[l.class.Index()]
	if w.cells[home.Cell] == nil {
		return
	}
	f := &engine.OutcomeFact{
		ID: l.job, Token: l.token, Kind: engine.OutcomeSuccess, Charged: 3, Epoch: home.Epoch,
	}
	if w.one(6) {
		f.Kind = engine.OutcomeFailure
	}
	r, err := w.call(home.Cell, f)
	if err != nil || errors.Is(r.Err, engine.ErrLaneMoving) ||
		errors.Is(r.Err, engine.ErrLaneMoved) || errors.Is(r.Err, engine.ErrLaneBehind) {
		w.refresh(g)
		return // it is repeated
	}
	if errors.Is(r.Err, engine.ErrTenantUnknown) ||
		errors.Is(r.Err, engine.ErrJobUnknown) && w.leases[i].tries < 200 {
		w.leases[i].tries++
		w.refresh(g)
		return
	}
	w.leases = append(w.leases[:i], w.leases[i+1:]...)
}

// start starts a migration of the tenant to the other cell.
func (w *simulation) start() {
	homes := w.control.View().Homes(tenant)
	if homes[0].Cell != homes[1].Cell {
		w.t.Fatalf("the lanes are in different cells without a migration: %v", homes)
	}
	target := w.names[0]
	if homes[0].Cell == target {
		target = w.names[1]
	}
	w.moves++
	options := migrate.Options{
		CanaryJobs: 1, CanaryTime: time.Second, PauseMax: 2 * time.Second,
		RollbackWindow: 20 * time.Second, BytesPerSecond: 1 << 20,
	}
	w.must(command.StartMigration{
		ID: cell.MigrationID(fmt.Sprintf("m%d", w.moves)), Tenant: tenant, Source: homes[0].Cell,
		Target: target, Reason: "operator", Actor: "test", Options: options.WithDefaults(),
		Order:  [2]cell.Class{cell.ClassBatch, cell.ClassInteractive},
		Expect: [2]cell.Epoch{homes[0].Epoch, homes[1].Epoch}, Time: w.now,
	})
}

// operate aborts, reverses, completes, pauses or resumes the migration, in any state.
func (w *simulation) operate() {
	m, ok := w.control.View().MigrationOf(tenant)
	if !ok || m.Done() {
		return
	}
	kinds := []migrate.Kind{
		migrate.EventAbort, migrate.EventReverse, migrate.EventComplete, migrate.EventHold,
		migrate.EventResume, migrate.EventResume,
	}
	k := kinds[w.r.IntN(len(kinds))]
	r := w.propose(command.AdvanceMigration{ID: m.ID, Expect: m.Generation, Event: migrate.Event{
		Kind: k, Attempt: m.Attempt, Time: w.now, Actor: "operator", Why: "a test",
	}})
	var te *migrate.TransitionError
	if r.Refused != nil && !errors.As(r.Refused, &te) {
		w.t.Fatalf("%v: %v", k, r.Refused)
	}
}

// sendPolicy sends the tenant's policy to both cells, as the control plane does.
func (w *simulation) sendPolicy() {
	v := w.control.View()
	t, _ := v.Tenant(tenant)
	m, ok := v.MigrationOf(tenant)
	if !ok || m.Done() {
		home := v.Homes(tenant)[0].Cell
		w.apply(home, &engine.PolicyFact{Policy: t.Policy})
		return
	}
	source, target, toSource, toTarget := m.Policies(t.Policy)
	if toSource && w.cells[m.Source].state.Tenant(tenant) != nil {
		w.apply(m.Source, &engine.PolicyFact{Policy: source})
	}
	if toTarget && w.cells[m.Target].state.Tenant(tenant) != nil {
		w.apply(m.Target, &engine.PolicyFact{Policy: target})
	}
}
