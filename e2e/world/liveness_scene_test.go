package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// livenessScene is a generated workload with its limits and workers. Times are in seconds.
type livenessScene struct {
	name   string
	layout layout // without a fleet, because the scene starts its own workers
	homes  int    // the tenants begin in so many of the cells

	operations []jobKind
	tenants    []*sceneTenant
	flows      []*flow
	workers    []*sceneWorker
	budgets    []*sceneBudget
	moves      []sceneMove

	rand *rand.Rand
}

type sceneTenant struct {
	id       string
	cell     int
	weight   float64
	reserved map[pb.Class]int // slots
}

// flow is a series of similar jobs of one tenant: a burst, or a trickle with gaps.
type flow struct {
	jobKind
	tenant     *sceneTenant
	jobs       int
	begin, gap float64

	keys     []keyFamily
	sequence keyFamily
	budgets  map[*sceneBudget]int // the units that each job names
	accounts int                  // the number of budget keys
}

// keyFamily is a number of concurrency keys or sequences, which a flow's jobs use in turn.
type keyFamily struct {
	name         string
	count, limit int
}

func (f keyFamily) nth(n int) string { return fmt.Sprint(f.name, "-", n%f.count) }

type sceneWorker struct {
	workerSpec
	begin float64
}

type budgetScope string

const (
	forAll    budgetScope = ""
	perTenant budgetScope = " per tenant"
	perKey    budgetScope = " per key"
)

type sceneBudget struct {
	id         string
	units      int
	period     float64 // 0 for a concurrency budget
	scope      budgetScope
	unpaced    bool
	operations map[string]int32
	reserved   map[string]int32 // by tenant
}

func (b *sceneBudget) limit() string {
	if b.period == 0 {
		return fmt.Sprint(b.units, " connections")
	}
	limit := fmt.Sprintf("%d/%gs%s", b.units, b.period, b.scope)
	if b.unpaced {
		limit += " unpaced"
	}
	return limit
}

type sceneMove struct {
	tenant     *sceneTenant
	target     int
	at, canary float64
}

// sceneFeature changes a scene. It must allow for being applied twice.
type sceneFeature struct {
	name string
	add  func(*livenessScene)
}

// sceneFeatures are applied in this order, so that each can refer to those before it.
var sceneFeatures = []sceneFeature{
	{"budget", (*livenessScene).addBudget},
	{"key", (*livenessScene).addKeys},
	{"sequence", (*livenessScene).addSequences},
	{"reservation", (*livenessScene).addReservation},
	{"kind", (*livenessScene).addKind},
	{"pinned", (*livenessScene).addPinnedWorker},
	{"move", (*livenessScene).addMove},
}

// featurePairs lists the indexes of every pair of features, including a feature with itself.
func featurePairs() (pairs [][]int) {
	for i := range sceneFeatures {
		for j := range i + 1 {
			pairs = append(pairs, []int{j, i})
		}
	}
	return pairs
}

// livenessRound is the number of consecutive seeds that have each pair in one cell and in several.
func livenessRound() int { return 2 * len(featurePairs()) }

// generateLiveness draws the scene of a seed, with some random features beside the seed's pair.
func generateLiveness(seed, extra int) *livenessScene {
	s := &livenessScene{rand: rand.New(rand.NewPCG(uint64(seed), 3)), homes: 1}
	if seed%2 == 0 {
		s.homes = s.oneOf(2, 2, 3, 4)
	}
	s.layout = layout{cells: s.homes, gateways: s.oneOf(1, 1, 2), seed: uint64(seed)}
	s.addWorkload()

	chosen := featurePairs()[(seed-1)%livenessRound()/2]
	for range extra {
		chosen = append(chosen, s.rand.IntN(len(sceneFeatures)))
	}
	slices.Sort(chosen)

	var names []string
	for _, i := range chosen {
		sceneFeatures[i].add(s)
		names = append(names, sceneFeatures[i].name)
	}
	s.name = fmt.Sprintf("%s in %d", strings.Join(names, "+"), s.homes)
	return s
}

func (s *livenessScene) oneOf[T any](values ...T) T { return values[s.rand.IntN(len(values))] }

func (s *livenessScene) chance(percent int) bool { return s.rand.IntN(100) < percent }

// addWorkload mixes short jobs with ones of over a minute. Most mistakes make a job wait for
// something that is not its own limit, and only a long job makes such a wait long enough to see.
func (s *livenessScene) addWorkload() {
	operations := []string{"mail", "sync", "report"}
	for i, run := range []float64{s.oneOf(1., 3), s.oneOf(3., 10, 20), s.oneOf(10., 90, 90)} {
		s.operations = append(s.operations,
			jobKind{operation: operations[i], low: 0.8 * run, high: 1.2 * run})
	}

	// Most fleets are ample, because a wait shows only beside idle slots.
	slots := s.oneOf(4, 8, 32, 32, 32)
	for range s.oneOf(1, 2, 3) {
		s.workers = append(s.workers,
			&sceneWorker{slots: slots, operations: slices.Clone(operations)})
	}

	popular := s.oneOf(s.operations...)
	for i := range max(s.homes, s.oneOf(2, 3, 5)) {
		t := &sceneTenant{
			id: fmt.Sprint("tenant", i), cell: i % s.homes, weight: s.oneOf(1., 1, 2, 5),
			reserved: map[pb.Class]int{},
		}
		s.tenants = append(s.tenants, t)

		// Many tenants have a backlog of one operation, so that they compete for its limits.
		if i == 0 || s.chance(60) {
			s.addFlow(t, popular, s.oneOf(12, 40))
		}
		for range s.oneOf(1, 2) {
			s.addFlow(t, s.oneOf(s.operations...), s.oneOf(1, 3, 12, 24))
		}
	}
}

func (s *livenessScene) addFlow(t *sceneTenant, k jobKind, jobs int) {
	f := &flow{
		jobKind: k, tenant: t, jobs: jobs,
		begin: 40 * s.rand.Float64(), budgets: map[*sceneBudget]int{}, accounts: s.oneOf(1, 2, 3),
	}
	f.class = s.oneOf(pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH)
	if s.chance(30) {
		f.jobs = min(f.jobs, 12)
		f.gap = 60 / float64(f.jobs)
	}
	s.flows = append(s.flows, f)
}

// someFlows always includes the first flow, so that both features of a pair meet in its jobs.
func (s *livenessScene) someFlows() []*flow {
	return slices.DeleteFunc(slices.Clone(s.flows), func(f *flow) bool {
		return f != s.flows[0] && s.chance(40)
	})
}

func (s *livenessScene) addBudget() {
	b := s.oneOf(
		sceneBudget{units: s.oneOf(1, 2, 3)},
		sceneBudget{units: s.oneOf(4, 8, 20)},
		sceneBudget{units: s.oneOf(1, 2, 10), period: 1},
		sceneBudget{units: s.oneOf(6, 30, 120), period: 60, unpaced: s.chance(30)},
		sceneBudget{units: s.oneOf(5, 30), period: 3600, unpaced: true}, // runs out for good
	)
	b.id = fmt.Sprint("budget", len(s.budgets))
	b.operations, b.reserved = map[string]int32{}, map[string]int32{}
	if b.period > 0 {
		b.scope = s.oneOf(forAll, forAll, forAll, perTenant, perKey)
	}
	s.budgets = append(s.budgets, &b)

	units := func() int { return min(b.units, s.oneOf(1, 1, 1, 2, 3)) }
	if b.scope == perKey || s.chance(30) {
		for _, f := range s.someFlows() {
			f.budgets[&b] = units()
		}
		return
	}
	for _, k := range s.operations {
		if k.operation == s.flows[0].operation || s.chance(60) {
			b.operations[k.operation] = int32(units())
		}
	}
}

func (s *livenessScene) addKeys() {
	name := fmt.Sprint("key", len(s.flows[0].keys))
	keys := keyFamily{name, s.oneOf(1, 2, 3, 7), s.oneOf(1, 1, 2, 3)}
	for _, f := range s.someFlows() {
		f.keys = append(f.keys, keys)
	}
}

// addSequences can only replace a flow's sequences, because a job has at most one.
func (s *livenessScene) addSequences() {
	sequences := keyFamily{name: "sequence", count: s.oneOf(1, 2, 3, 7)}
	for _, f := range s.someFlows() {
		f.sequence = sequences
	}
}

// addReservation reserves slots for a tenant, and a quarter of most shared budgets.
func (s *livenessScene) addReservation() {
	f := s.oneOf(s.flows...)
	f.tenant.reserved[f.class] += s.oneOf(1, 1, 2)

	for _, b := range s.budgets {
		if b.scope == forAll && b.units >= 6 && s.chance(70) {
			b.reserved[f.tenant.id] = int32(b.units / 4)
		}
	}
}

// addKind gives an operation a worker of its own, which may begin late, and usually takes that
// operation away from the first workers.
func (s *livenessScene) addKind() {
	operation := s.oneOf(s.flows...).operation
	if strings.HasPrefix(operation, occupyingPrefix) {
		operation = s.flows[0].operation
	}
	if s.chance(80) {
		for _, w := range s.workers {
			if len(w.operations) > 1 {
				w.operations = slices.DeleteFunc(w.operations, func(o string) bool {
					return o == operation
				})
			}
		}
	}

	w := &sceneWorker{slots: s.oneOf(1, 2, 3, 8), operations: []string{operation}}
	if other := s.oneOf(s.operations...).operation; other != operation && s.chance(30) {
		w.operations = append(w.operations, other)
	}
	w.begin = s.oneOf(0., 0, 0, 70)
	s.workers = append(s.workers, w)
	if s.chance(60) {
		s.occupy(w)
	}
}

const occupyingPrefix = "archive"

// occupy fills a worker for the rest of the scene, with jobs that no limit and no other worker has.
// The jobs that need this worker then wait, and must not hold up any others.
func (s *livenessScene) occupy(w *sceneWorker) {
	k := jobKind{
		operation: fmt.Sprint(occupyingPrefix, len(s.flows)), class: pb.Class_CLASS_BATCH,
		low: livenessSceneMax, high: 2 * livenessSceneMax,
	}
	w.operations = append(w.operations, k.operation)

	home := slices.IndexFunc(s.tenants, func(t *sceneTenant) bool { return t.cell == w.cell })
	s.flows = append(s.flows, &flow{
		jobKind: k, tenant: s.tenants[home], jobs: w.slots, begin: 20 + 30*s.rand.Float64(),
	})
}

// addPinnedWorker pins one of the workers, which may leave other cells without any, or adds one.
func (s *livenessScene) addPinnedWorker() {
	w := s.oneOf(s.workers...)
	if s.chance(60) {
		w = &sceneWorker{slots: s.oneOf(2, 4, 16), operations: slices.Clone(w.operations)}
		s.workers = append(s.workers, w)
	}
	w.pinned, w.cell = true, s.rand.IntN(s.homes)
	if s.chance(40) {
		s.occupy(s.oneOf(s.workers...))
	}
}

// addMove moves a tenant, or moves it back. A scene in one cell gets an empty cell as the target.
func (s *livenessScene) addMove() {
	s.layout.cells = max(2, s.layout.cells)
	t := s.oneOf(s.flows[0].tenant, s.oneOf(s.tenants...))
	m := sceneMove{
		tenant: t, target: (t.cell + 1 + s.rand.IntN(s.layout.cells-1)) % s.layout.cells,
		at: 10 + 40*s.rand.Float64(), canary: s.oneOf(2., 2, 30, 80),
	}
	for _, earlier := range s.moves {
		if earlier.tenant == t {
			m.target, m.at = t.cell, earlier.at+s.oneOf(10., 40)
		}
	}
	s.moves = append(s.moves, m)
}

func (s *livenessScene) String() string {
	var text strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&text, format+"\n", args...) }
	line("%d cells, %d gateways", s.layout.cells, s.layout.gateways)

	for _, w := range s.workers {
		line("worker from %g s: %d slots for %v, pinned %v to cell %d",
			w.begin, w.slots, w.operations, w.pinned, w.cell)
	}
	for _, b := range s.budgets {
		line("%s: %s for %v, reserved %v", b.id, b.limit(), b.operations, b.reserved)
	}
	for _, t := range s.tenants {
		line("%s: cell %d, weight %g, reserved %v", t.id, t.cell, t.weight, t.reserved)
	}
	for _, f := range s.flows {
		spec := f.spec(0)
		line("%s at %.0f s: %d %s of %.0f s in %v, %g s apart; keys %v, %d sequences, budgets %v",
			f.tenant.id, f.begin, f.jobs, f.operation, f.mean(), f.class, f.gap,
			f.keys, f.sequence.count, spec.GetBudgets())
	}
	for _, m := range s.moves {
		line("%s moves to cell %d at %.0f s, canary %g s", m.tenant.id, m.target, m.at, m.canary)
	}
	return text.String()
}

// spec returns the n-th job of the flow.
func (f *flow) spec(n int) *pb.JobSpec {
	spec := &pb.JobSpec{Operation: f.operation, Class: f.class, Budgets: map[string]int32{}}
	for _, k := range f.keys {
		spec.ConcurrencyKeys = append(spec.ConcurrencyKeys,
			&pb.ConcurrencyKey{Key: k.nth(n), Max: int64(k.limit)})
	}
	if f.sequence.count > 0 {
		spec.Sequence = f.sequence.nth(n) + "-" + f.class.String()
	}
	for b, units := range f.budgets {
		spec.Budgets[f.budgetName(b, n)] = int32(units)
	}
	return spec
}

// budgetName returns the name under which the n-th job uses a budget.
func (f *flow) budgetName(b *sceneBudget, n int) string {
	if b.scope == perKey {
		return fmt.Sprint(b.id, "/account-", n%f.accounts)
	}
	return b.id
}
