package leader

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// backlogCell is a leader and its state without workers, so accepted jobs stay in the backlog.
type backlogCell struct {
	tb    testing.TB
	state *engine.State
	lead  *Leader
	index uint64
	ids   uint64
	now   cell.Instant
}

func newRoomCell(tb testing.TB, limits engine.Limits) *backlogCell {
	tb.Helper()
	state, err := engine.New(limits)
	if err != nil {
		tb.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.Limits = limits
	lead, err := New(cfg, state, epoch)
	if err != nil {
		tb.Fatal(err)
	}
	return &backlogCell{tb: tb, state: state, lead: lead, now: epoch}
}

// do carries out a call.
func (c *backlogCell) do(call *Call) {
	c.tb.Helper()
	c.lead.Enqueue(call)
	for done := false; !done; {
		done = slices.Contains(c.entry(), call)
	}
}

// entry seals and applies at most one entry, and returns the completed calls.
func (c *backlogCell) entry() []*Call {
	c.tb.Helper()
	c.now++
	entry, done := c.lead.Seal(c.now, 1)
	if entry == nil {
		return done
	}
	c.index++
	more, err := c.lead.Applied(c.now, c.state.Apply(c.index, entry))
	if err != nil {
		c.tb.Fatal(err)
	}
	return append(done, more...)
}

func (c *backlogCell) tenant(
	id cell.TenantID, organization cell.OrganizationID, weight cell.Weight,
) {
	c.tb.Helper()
	p := &Policy{
		Policies: []tenancy.TenantPolicy{{
			Tenant: id, Organization: organization, Weight: weight, Epoch: 1,
		}},
	}
	if organization != "" {
		p.Organizations = []tenancy.OrganizationPolicy{{
			Organization: organization, Weight: cell.WeightDefault, Epoch: 1,
		}}
	}
	c.do(&Call{Policy: p})
	for _, r := range p.Results {
		if r.Err != nil {
			c.tb.Fatal(r.Err)
		}
	}
}

// submit submits n jobs, and returns the number accepted and the last rejection.
func (c *backlogCell) submit(lane cell.Lane, n int, payload []byte, keyed bool) (int, error) {
	c.tb.Helper()
	s := c.submission(lane, n, payload, keyed)
	c.do(&Call{Submit: s})
	taken, last := 0, error(nil)
	for _, r := range s.Results {
		if r.Err != nil {
			last = r.Err
		} else {
			taken++
		}
	}
	return taken, last
}

func (c *backlogCell) submission(lane cell.Lane, n int, payload []byte, keyed bool) *Submit {
	s := &Submit{Items: make([]engine.SubmitFact, n)}
	content := engine.Parts{Payload: engine.Payload{Kind: engine.PayloadData, Data: payload}}.Pack()
	for i := range s.Items {
		c.ids++
		id := cell.JobID{}
		for b := range 8 {
			id[b] = byte(c.ids >> (8 * b))
		}
		f := engine.SubmitFact{
			ID: id, Tenant: lane.Tenant, Class: lane.Class,
			Spec: engine.Spec{Operation: "op", Retention: 24 * time.Hour},
		}
		f.Spec.Content = content
		if keyed {
			f.Spec.Key = fmt.Sprint(c.ids)
		}
		s.Items[i] = f
	}
	return s
}

// checkHoldings compares the leader's accounting of a lane with the sum of its jobs.
func (c *backlogCell) checkHoldings(t testing.TB, lane cell.Lane) {
	t.Helper()
	l := c.state.Lane(lane)
	var want holdings
	organization := l.Tenant.Policy.Organization
	c.state.Jobs(func(j *engine.Job) bool {
		g := growthOf(new(j.Spec.Whole()))
		if j.Lane == l {
			want.lane.add(g)
		}
		if j.Lane.Tenant == l.Tenant {
			want.tenant.add(g)
		}
		if organization != "" && j.Lane.Tenant.Policy.Organization == organization {
			want.organization.add(g)
		}
		return true
	})
	want.parent = organization != ""
	c.lead.core.draft.reset(c.now, c.now, 0)
	have := c.lead.admission.holdingsOf(l, c.lead.core.laneState(lane),
		c.state.Organization(organization))
	if have != want {
		t.Errorf("%v holds %+v, but its jobs add up to %+v", lane, have, want)
	}
}

func backlogLimits() engine.Limits {
	limits := engine.DefaultLimits()
	limits.LiveJobsMax, limits.LiveBytesMax, limits.KeyRecordsMax = 5000, 64<<20, 8000
	return limits
}

// TestNewcomers floods the cell with jobs, bytes or idempotency keys from any mix of tenants. A
// tenant over its share hits its own limit, and new tenants are admitted, even from a flooding
// organization.
func TestNewcomers(t *testing.T) {
	payloads := [][]byte{nil, make([]byte, 64<<10), make([]byte, 3000)}
	rapid.Check(t, func(rt *rapid.T) {
		c := newRoomCell(t, backlogLimits())
		var lanes []cell.Lane
		for i := range rapid.IntRange(1, 12).Draw(rt, "floods") {
			id := cell.TenantID(fmt.Sprintf("flood-%d", i))
			organization := rapid.SampledFrom([]cell.OrganizationID{"", "acme"}).Draw(rt,
				"organization")
			c.tenant(id, organization,
				rapid.SampledFrom([]cell.Weight{0, 100, 1000, 1e6}).Draw(rt, "weight"))
			for _, class := range cell.Classes() {
				lanes = append(lanes, cell.Lane{Tenant: id, Class: class})
			}
		}
		for range rapid.IntRange(1, testenv.Size(3, 30)).Draw(rt, "waves") {
			lane := rapid.SampledFrom(lanes).Draw(rt, "lane")
			payload := rapid.SampledFrom(payloads).Draw(rt, "payload")
			n := rapid.SampledFrom([]int{100, 1000, 4000}).Draw(rt, "jobs")
			_, err := c.submit(lane, n, payload, rapid.Bool().Draw(rt, "keyed"))
			limit := (*cell.LimitError)(nil)
			if err != nil &&
				(!errors.As(err, &limit) || limit.Scope != cell.ScopeLane ||
					limit.Value <= limit.Bound) {
				rt.Fatalf("%v got %v, want a lane limit error", lane, err)
			}
		}
		c.checkHoldings(t, rapid.SampledFrom(lanes).Draw(rt, "counted"))
		c.tenant("new", "", cell.WeightDefault)
		c.tenant("member", "acme", cell.WeightDefault)
		for _, id := range []cell.TenantID{"new", "member"} {
			for _, class := range cell.Classes() {
				_, err := c.submit(cell.Lane{Tenant: id, Class: class}, 1,
					make([]byte, 64<<10), true)
				if err != nil {
					rt.Fatalf("%v of %v: %v", class, id, err)
				}
			}
		}
		if err := c.state.Check(); err != nil {
			rt.Fatal(err)
		}
	})
}

// After several floods, a new tenant's ordinary submission in each class is accepted in full.
func TestNewTenantsHaveCapacity(t *testing.T) {
	limits := backlogLimits()
	limits.LiveJobsMax, limits.KeyRecordsMax = 32_000, 32_000
	c := newRoomCell(t, limits)
	for i := range 6 {
		flood := cell.TenantID(fmt.Sprintf("flood-%d", i))
		c.tenant(flood, "", cell.WeightDefault)
		c.do(&Call{
			Submit: c.submission(cell.Lane{Tenant: flood, Class: cell.ClassBatch},
				30_000, nil, false),
		})
	}
	c.tenant("new", "", cell.WeightDefault)
	for _, class := range cell.Classes() {
		const ordinary = 32_000 / reserveParts / ordinaryParts
		n, err := c.submit(cell.Lane{Tenant: "new", Class: class}, ordinary, nil, true)
		if n != ordinary {
			t.Errorf("%v: %d of %d jobs were accepted: %v", class, n, ordinary, err)
		}
	}
}

// A single flooding tenant gets most of the cell but leaves a fifth free, regardless of its weight
// and the number of classes that it floods.
func TestLoneFlood(t *testing.T) {
	limits := backlogLimits()
	for name, c := range map[string]struct {
		weight  cell.Weight
		payload []byte
		keyed   bool
		least   float64 // minimum share of the cell's capacity
		of      func(*engine.State) (used, capacity int64)
	}{
		"jobs":       {1000, nil, false, 0.65, liveJobs},
		"heavy":      {1e9, nil, false, 0.75, liveJobs},
		"unweighted": {0, nil, false, 0.15, liveJobs},
		"bytes":      {1000, make([]byte, 64<<10), false, 0.65, liveBytes},
	} {
		t.Run(name, func(t *testing.T) {
			cl := newRoomCell(t, limits)
			cl.tenant("a", "", c.weight)
			first, _ := cl.submit(cell.Lane{Tenant: "a", Class: cell.ClassBatch}, 6000,
				c.payload, c.keyed)
			second, _ := cl.submit(cell.Lane{Tenant: "a", Class: cell.ClassInteractive}, 6000,
				c.payload, c.keyed)
			used, capacity := c.of(cl.state)
			if share := float64(used) / float64(capacity); share < c.least || share > 0.8 {
				t.Errorf("the tenant holds %.3f of the cell's capacity", share)
			}
			if second < first/100 {
				t.Errorf("only %d interactive jobs fit after %d batch jobs", second, first)
			}
		})
	}
}

// TestKeysOfATenant checks the bound on a tenant's own keys, at it and beyond, in one entry and in
// several.
func TestKeysOfATenant(t *testing.T) {
	c := newRoomCell(t, backlogLimits())
	c.tenant("a", "", cell.WeightDefault)
	p := tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault, Epoch: 2}
	p.Terms.Set(tenancy.TermKeysMax, 10)
	c.do(&Call{Policy: &Policy{Policies: []tenancy.TenantPolicy{p}}})
	lane := cell.Lane{Tenant: "a", Class: cell.ClassBatch}
	if n, err := c.submit(lane, 9, nil, true); n != 9 || err != nil {
		t.Fatalf("%d of 9 jobs were accepted: %v", n, err)
	}
	n, err := c.submit(lane, 3, nil, true)
	limit := (*cell.LimitError)(nil)
	if n != 1 || !errors.As(err, &limit) || limit.Limit != "keys_max" || limit.Value != 11 ||
		limit.Bound != 10 {
		t.Errorf("%d of 3 jobs were accepted: %v", n, err)
	}
	if n, err := c.submit(lane, 3, nil, false); n != 3 || err != nil {
		t.Errorf("%d of 3 jobs without an idempotency key were accepted: %v", n, err)
	}
}

// TestKeysOfASteadyTenant submits jobs with idempotency keys for 5 minutes. The jobs finish
// immediately, and their keys count for three more minutes. No job is rejected up to the rate in
// docs/operate/sizing.md.
func TestKeysOfASteadyTenant(t *testing.T) {
	limits := backlogLimits()
	limits.KeyRecordsMax = 2600
	for rate, all := range map[int]bool{10: true, 11: false} {
		c := newRoomCell(t, limits)
		c.tenant("a", "", cell.WeightDefault)
		refused := 0
		for range 5 * 60 {
			c.now = c.now.Add(time.Second)
			s := c.submission(cell.Lane{Tenant: "a", Class: cell.ClassBatch}, rate, nil, true)
			end := &Bulk{Tenant: "a", States: []engine.JobState{engine.Ready}}
			for i := range s.Items {
				s.Items[i].Spec.KeyWindow = c.lead.core.cfg.RetryKeyWindow
				end.Jobs = append(end.Jobs, s.Items[i].ID)
			}
			c.do(&Call{Submit: s})
			for _, r := range s.Results {
				if r.Err != nil {
					refused++
				}
			}
			c.do(&Call{Bulk: end})
		}
		if (refused == 0) != all {
			t.Errorf("at %d jobs per second, %d were rejected and %d keys retained",
				rate, refused, c.state.Keys())
		}
	}
}

func liveJobs(s *engine.State) (used, capacity int64) {
	jobs, _ := s.Live()
	return jobs, s.Limits().LiveJobsMax
}

func liveBytes(s *engine.State) (used, capacity int64) {
	_, bytes := s.Live()
	return bytes, s.Limits().LiveBytesMax
}

// TestFloodOfTenants fills thousands of lanes to their limits, one after another. A cell of the
// default size must still have capacity for more lanes.
func TestFloodOfTenants(t *testing.T) {
	limits := engine.DefaultLimits()
	for _, c := range []struct {
		resource
		one int64 // the size of one job
	}{
		{resource{limit: "jobs", capacity: limits.LiveJobsMax, floor: floorRecords()}, 1},
		{resource{limit: "keys", capacity: limits.KeyRecordsMax, floor: floorRecords()}, 1},
		{resource{limit: "bytes", capacity: limits.LiveBytesMax, floor: floorBytes()}, 66 << 10},
	} {
		r := c.resource
		for n := range 1500 {
			if r.take(c.one, cell.WeightDefault) == 0 {
				t.Errorf("%s: nothing is left after %d floods", r.limit, n)
				break
			}
		}
	}
}

// TestFloorOfNewcomers fills lanes of any weight in turn, in cells of any size. The next lane gets
// an ordinary share while half of the reserve is free, and then a smaller one until the cell is
// full.
func TestFloorOfNewcomers(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		r := resource{
			limit: "jobs", capacity: rapid.Int64Range(10_000, 3_000_000).Draw(rt, "capacity"),
			floor: floorRecords(),
		}
		one := rapid.Int64Range(1, 10).Draw(rt, "one")
		if rapid.Bool().Draw(rt, "bytes") {
			r.capacity = r.capacity << 10
			r.floor = floorBytes()
			one = rapid.Int64Range(1500, 70_000).Draw(rt, "job")
		}
		reserve := r.capacity / reserveParts
		weights := rapid.SliceOfN(rapid.SampledFrom([]cell.Weight{0, 100, 1000, 1e6}), 1,
			8).Draw(rt, "weights")
		for n := range rapid.IntRange(0, 300).Draw(rt, "floods") {
			r.take(one, weights[n%len(weights)])
		}
		free := r.capacity - r.used
		got := r.take(one, cell.WeightDefault)
		want := min(r.floor.ordinary, reserve/ordinaryParts)
		if free-want > reserve/2 && got+one <= want {
			rt.Errorf("a newcomer gets %d where %d are free: want %d", got, free, want)
		}
		if free >= one && got == 0 {
			rt.Errorf("a new tenant gets no capacity although %d are free", free)
		}
	})
}

// take fills a new lane to its limit with jobs of size one, and returns the amount admitted.
func (r *resource) take(one int64, weight cell.Weight) int64 {
	r.holding = holding{0, 0, -1}
	for r.holding.lane+one <= r.bound(one, weight, 0) {
		r.holding.lane += one
		r.holding.tenant += one
		r.used += one
	}
	return r.holding.lane
}

// With 1 GiB for keys, one tenant's share holds the keys of 20,000 submissions a second.
func TestOneTenantsKeysAtFullRate(t *testing.T) {
	keys := 20_000 * int64(DefaultConfig().RetryKeyWindow/time.Second)
	r := resource{capacity: 1 << 30 / engine.KeyBytes, used: keys, holding: holding{keys, keys, -1}}
	if bound := r.bound(1, cell.WeightDefault, 0); bound <= keys {
		t.Errorf("a tenant that holds %d keys may hold %d", keys, bound)
	}
}
