package placement_test

import (
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/placement"
)

// imbalance returns the highest cell load divided by the average.
func imbalance(loads []placement.CellLoad) float64 {
	most, total := 0.0, 0.0
	for _, l := range loads {
		most, total = max(most, l.Share), total+l.Share
	}
	return most * float64(len(loads)) / total
}

// With skewed demand, hashing gives one cell over twice the average load. Placing all tenants at
// once by demand stays within 1.3 times. Placing them one by one is worse, because a large tenant
// may arrive last, but still beats hashing. Mixing peak hours also lowers the average.
func TestBalanceOfSkewedDemand(t *testing.T) {
	hashing := 0.0
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 12))
		spec := &clusterSpec{
			cfg:   placement.DefaultConfig(),
			cells: pooled(40, placement.Load{Compute: 100 * cell.Unit}),
		}
		spec.cfg.MovesMax, spec.cfg.MoveBytesMax = 100, 1<<40
		spec.tenants = mandelbrot(random, 2000, 15, 1.2, 2200*cell.Unit)
		for i := range spec.tenants {
			h := fnv.New64a()
			h.Write([]byte(spec.tenants[i].ID))
			spec.tenants[i].Home = spec.cells[h.Sum64()%40].ID
		}
		hashed := imbalance(spec.snapshot().Loads())

		for i := range spec.tenants {
			spec.tenants[i].Home, spec.tenants[i].Bytes = "", 1<<20
		}
		s := spec.snapshot()
		plan := s.PlaceAll()
		for _, d := range plan.Decisions {
			if d.Target == "" {
				t.Fatalf("seed %d: %v", seed, d)
			}
			s.Assume(d)
		}
		atOnce := imbalance(s.Loads())

		s = spec.snapshot()
		for _, tenant := range spec.tenants {
			s.Assume(s.Place(tenant))
		}
		inTurn := s.Rebalance()
		hashing += hashed / 4
		t.Logf("seed %d: %.2f hashed, %.2f at once, %.2f in turn, %.2f after %d moves",
			seed, hashed, atOnce, inTurn.ImbalanceBefore, inTurn.ImbalanceAfter, len(inTurn.Decisions))
		if atOnce > 1.3 {
			t.Errorf("seed %d: imbalance when placed at once = %.2f, want at most 1.3",
				seed, atOnce)
		}
		if math.Abs(plan.ImbalanceAfter-atOnce) > 1e-9 {
			t.Errorf("seed %d: planned imbalance = %v, want %v", seed, plan.ImbalanceAfter, atOnce)
		}
		if got := inTurn.ImbalanceBefore; got > hashed {
			t.Errorf("seed %d: imbalance when placed in turn = %.2f, want at most hashing's %.2f",
				seed, got, hashed)
		}
		if got, most := inTurn.ImbalanceAfter, inTurn.ImbalanceBefore*1.02; got > most {
			t.Errorf("seed %d: imbalance after rebalancing = %.2f, want at most %.2f",
				seed, got, most)
		}
		if found := slices.DeleteFunc(s.Check(),
			func(f placement.Finding) bool {
				return f.Kind == placement.FindingUnplaced
			}); len(found) > 0 {
			t.Errorf("seed %d: %s", seed, findings(found))
		}
	}
	if hashing <= 2 {
		t.Errorf("hashing gives %.2f: the demand is not skewed", hashing)
	}
}

// The time limit is generous. It only detects work per tenant that grows with the cluster.
func TestTenThousandTenantsInTwoHundredCells(t *testing.T) {
	testenv.NeedFull(t, "it takes seconds")
	t.Parallel()
	cells, tenants := largeCluster(false)
	var plan placement.Plan
	took := testing.Benchmark(func(b *testing.B) {
		for range b.N {
			plan = placement.NewSnapshot(placement.DefaultConfig(), now, cells,
				tenants, nil).PlaceAll()
		}
	})
	if each := time.Duration(took.NsPerOp()); each > 2*time.Minute {
		t.Errorf("took %v", each)
	}
	for _, d := range plan.Decisions {
		if d.Target == "" {
			t.Fatal(d)
		}
	}
	if plan.ImbalanceAfter > 1.3 {
		t.Errorf("imbalance %v", plan.ImbalanceAfter)
	}
}

// Tenants that differ only in their peak hour are mixed in every cell.
func TestPeakHoursAreSpread(t *testing.T) {
	spec := &clusterSpec{
		cfg: placement.DefaultConfig(), cells: pooled(3, placement.Load{Compute: 40 * cell.Unit}),
	}
	for i := range 24 {
		spec.tenants = append(spec.tenants, placement.Tenant{
			ID:      cell.TenantID(fmt.Sprintf("t%02d", i)),
			Profile: used(4, 0, 0, i%3*8, i%3*8+8, 0, 1),
		})
	}
	s := spec.snapshot()
	in := map[cell.ID]map[int]int{}
	for _, d := range s.PlaceAll().Decisions {
		if in[d.Target] == nil {
			in[d.Target] = map[int]int{}
		}
		i := slices.IndexFunc(spec.tenants, func(o placement.Tenant) bool {
			return o.ID == d.Tenant
		})
		in[d.Target][i%3]++
	}
	for id, shifts := range in {
		for shift, n := range shifts {
			if n > 3 {
				t.Errorf("%s has %d of the 8 tenants of shift %d: %v", id, n, shift, in)
			}
		}
	}
	if in[""] != nil {
		t.Errorf("unplaced: %v", in[""])
	}
}

// monthSimulation simulates hours of a cluster whose tenants change.
type monthSimulation struct {
	*clusterSpec

	t      *testing.T
	random *rand.Rand
	at     cell.Instant
	use    []float64 // each tenant's peak usage
	peak   []int
	cool   map[cell.TenantID]cell.Instant // when it last moved
	began  []placement.Move
	moved  int
}

// The planner runs hourly for thirty days, with slow moves and changing demand. Every move has the
// minimum gain, the cooldown and the budget hold, and the cells stay balanced.
func TestMonthOfRebalancing(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 13))
	m := &monthSimulation{t: t, random: random, at: now, cool: map[cell.TenantID]cell.Instant{}}
	m.clusterSpec = &clusterSpec{
		cfg:   placement.DefaultConfig(),
		cells: pooled(10, placement.Load{Compute: 40 * cell.Unit, Bytes: 100 << 30}),
	}
	m.cfg.MovesMax, m.cfg.MoveBytesMax, m.cfg.MovePeriod = 6, 8<<30, 2*time.Hour
	m.tenants = zipf(random, 200, 0.6, 150*cell.Unit)
	for i := range m.tenants {
		m.use = append(m.use, float64(m.tenants[i].Profile.Day(placement.Load{})[0].Compute))
		m.peak = append(m.peak, random.IntN(24))
		m.tenants[i].Bytes = random.Int64N(2 << 30)
		m.tenants[i].Profile = placement.Profile{}
	}
	for hour := range testenv.Size(10, 30) * 24 {
		m.drift()
		m.finish()
		m.place()
		if hour >= 24 {
			m.rebalance()
		}
	}
	s := placement.NewSnapshot(m.cfg, m.at, m.cells, m.tenants, m.moves)
	if got := s.Imbalance(); got > 1.35 {
		t.Errorf("the final imbalance is %.2f", got)
	}
	if m.moved < testenv.Size(7, 20) {
		t.Errorf("only %d moves, too few for a meaningful test", m.moved)
	}
	t.Logf("%d moves, imbalance %.2f", m.moved, s.Imbalance())
}

// drift advances one hour. It measures every tenant, and changes the demand of some.
func (m *monthSimulation) drift() {
	m.at = m.at.Add(time.Hour)
	hour := placement.HourMax.Of(m.at) - 1
	for i := range m.tenants {
		switch m.random.IntN(60) {
		case 0:
			m.use[i] *= 1.8
		case 1, 2:
			m.use[i] *= 0.7
		case 3, 4, 5:
			m.peak[i] = m.random.IntN(24)
		}
		m.use[i] = max(cell.Unit/10, min(m.use[i], 4*cell.Unit))
		away := (int(hour)%24 - m.peak[i] + 36) % 24
		part := max(0.2, 1-float64(max(away-12, 12-away))/8) * (0.9 + 0.2*m.random.Float64())
		use := cell.Rate(m.use[i] * part)
		m.tenants[i].Profile = m.tenants[i].Profile.Record(hour, placement.Sample{
			Average: placement.Load{Compute: use / 2}, P95: placement.Load{Compute: use},
		})
	}
}

// finish ends moves that have taken long enough, and now and then aborts one.
func (m *monthSimulation) finish() {
	for i := range m.moves {
		v := &m.moves[i]
		if v.Ended != 0 || m.at.Sub(v.Since) < time.Duration(1+m.random.IntN(4))*time.Hour {
			continue
		}
		v.Ended = m.at
		if m.random.IntN(10) > 0 {
			t := m.tenant(v.Tenant)
			t.Home, t.Since = v.Target, m.at
			m.cool[t.ID] = m.at
		}
	}
}

func (m *monthSimulation) tenant(id cell.TenantID) *placement.Tenant {
	return &m.tenants[slices.IndexFunc(m.tenants, func(t placement.Tenant) bool {
		return t.ID == id
	})]
}

func (m *monthSimulation) place() {
	s := placement.NewSnapshot(m.cfg, m.at, m.cells, m.tenants, m.moves)
	for _, d := range s.PlaceAll().Decisions {
		if t := m.tenant(d.Tenant); d.Target != "" {
			t.Home, t.Since = d.Target, m.at
		}
	}
}

// checkGain checks by how much a move lowers the peak of the fuller of its cells. A leveling move
// has other gains, and only must not raise it.
func (m *monthSimulation) checkGain(d placement.Decision, gain float64) {
	if strings.HasPrefix(d.Text, "evens out") {
		if gain < -1e-9 {
			m.t.Fatalf("%v raises the peak by %v", d, -gain)
		}
		return
	}

	weight := float64(max(d.Bytes, placement.BytesMin))
	if gain < placement.GainMin-1e-9 {
		m.t.Fatalf("%v gains %v, want at least %v", d, gain, placement.GainMin)
	}
	if got := gain / weight * (1 << 30); got < placement.GainPerGiBMin-1e-9 {
		m.t.Fatalf("%v gains %v per GiB, want at least %v", d, got, placement.GainPerGiBMin)
	}
	if want := gain / weight; math.Abs(d.GainPerByte-want) > 1e-15 {
		m.t.Fatalf("%v reports a gain of %v per byte, want %v", d, d.GainPerByte, want)
	}
}

func (m *monthSimulation) rebalance() {
	s := placement.NewSnapshot(m.cfg, m.at, m.cells, m.tenants, m.moves)
	plan := s.Rebalance()
	before := s.Imbalance()
	for _, d := range plan.Decisions {
		t := m.tenant(d.Tenant)
		share := func(id cell.ID) float64 {
			loads := s.Loads()
			return loads[slices.IndexFunc(loads, func(l placement.CellLoad) bool {
				return l.Cell == id
			})].Share
		}
		was := max(share(d.Source), share(d.Target))
		s.Assume(d)
		gain := was - max(share(d.Source), share(d.Target))
		m.checkGain(d, gain)
		if last, ok := m.cool[t.ID]; ok && m.at.Sub(last) < m.cfg.CoolDown {
			m.t.Fatalf("%v moves again after %v", d, m.at.Sub(last))
		}
		if slices.ContainsFunc(m.moves,
			func(v placement.Move) bool { return v.Tenant == t.ID && v.Ended == 0 }) {
			m.t.Fatalf("%v is already migrating", d)
		}
		v := placement.Move{
			Tenant: t.ID, Source: t.Home, Target: d.Target, Bytes: d.Bytes, Since: m.at,
		}
		m.moves, m.began = append(m.moves, v), append(m.began, v)
		m.moved++
	}
	after := s.Imbalance()
	if after > before*1.02 {
		m.t.Fatalf("imbalance = %v, want at most %v", after, before*1.02)
	}
	if plan.ImbalanceAfter != after {
		m.t.Fatalf("planned imbalance = %v, want %v", plan.ImbalanceAfter, after)
	}
	moves, bytes := 0, int64(0)
	for _, v := range m.began {
		if m.at.Sub(v.Since) < m.cfg.MovePeriod {
			moves, bytes = moves+1, bytes+v.Bytes
		}
	}
	if moves > m.cfg.MovesMax {
		m.t.Fatalf("%d moves began in one period, want at most %d", moves, m.cfg.MovesMax)
	}
	if bytes > m.cfg.MoveBytesMax {
		m.t.Fatalf("%d bytes moved in one period, want at most %d", bytes, m.cfg.MoveBytesMax)
	}
}
