package sched

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func (s *script) cell(w scriptArgs) string {
	cfg := DefaultConfig()
	if w.has("fifo") {
		cfg.Policy = PolicyFIFO
	}
	parts := pairOf(w, "parts", "1:1", number)
	lend := pairOf(w, "lend", "100:100", number)
	borrow := pairOf(w, "borrow", "100:100", number)
	after, preempt := pairOf(w, "after", "0s:0s", duration), pairOf(w, "preempt", "0s:0s", duration)
	capacity, within := pairOf(w, "capacity", "0:0", rate), pairOf(w, "within", "0s:0s", duration)
	for i := range cfg.Bulkheads {
		cfg.Bulkheads[i] = Bulkhead{
			NominalParts: parts[i], LendablePercent: lend[i], BorrowMaxPercent: borrow[i],
			LendAfter: after[i], PreemptAfter: preempt[i], Capacity: capacity[i],
			StartWithin: within[i],
		}
	}
	cfg.Quantum = duration(w.text("quantum", "10ms")).Microseconds()
	cfg.OverrunMin = duration(w.text("overrun", "0s"))
	cfg.CostDefault = cell.Cost(duration(w.text("cost", "10ms")).Microseconds())
	s.now = 1000 * second
	sched, err := New(cfg, s.now)
	if err != nil {
		s.t.Fatal(err)
	}
	*s = script{
		Scheduler: sched, t: s.t, now: s.now, counts: map[string]int{},
		ids: map[string]cell.JobID{}, names: map[cell.JobID]string{}, items: map[string]Item{},
		offers: map[string]OfferID{}, started: map[string]cell.Instant{},
	}
	s.worker(scriptArgs{list: []string{"", "op"}})
	return s.slots(w)
}

func (s *script) slots(w scriptArgs) string {
	n := number(w.at(0))
	s.Resize(n, number(w.text("room", strconv.FormatInt(n, 10))))
	return ""
}

func (s *script) staff(w scriptArgs) string {
	n := number(w.at(0))
	room := number(w.text("room", strconv.FormatInt(n, 10)))
	s.Staff(s.offers[w.text("by", "")], [2]bool{true, true}, n, room)
	return ""
}

func (s *script) worker(w scriptArgs) string {
	var ops []cell.Operation
	for op := range strings.SplitSeq(w.at(1), ",") {
		ops = append(ops, cell.Operation(op))
	}
	offer, err := s.Open(SortOperations(ops), cell.WorkerGroup(number(w.text("group", "0"))))
	if err != nil {
		return err.Error()
	}
	s.offers[w.at(0)] = offer
	return ""
}

func (s *script) removeWorker(w scriptArgs) string {
	s.Leave(s.offers[w.at(0)])
	return ""
}

// parseShard parses a comma-separated list of worker groups.
func parseShard(text string) uint64 {
	shard := uint64(0)
	for group := range strings.SplitSeq(text, ",") {
		shard |= cell.WorkerGroup(number(group)).Bit()
	}
	return shard
}

func (s *script) tenantPolicy(w scriptArgs) string {
	p := tenancy.TenantPolicy{
		Tenant: cell.TenantID(w.at(0)), Organization: cell.OrganizationID(w.text("of", "")),
		Weight:      cell.Weight(1000 * number(w.text("weight", "1"))),
		Reservation: pairOf(w, "reserve", "0:0", rate), Limit: rate(w.text("limit", "0")),
		RunningMax: number(w.text("running", "0")), Groups: parseShard(w.text("shard", "0")),
	}
	if parts, ok := w.named["pause"]; ok {
		for part := range strings.SplitSeq(parts, ",") {
			p.Pauses = addPause(s.t, p.Pauses, part, s.now)
		}
	}
	if jobs, per, ok := strings.Cut(w.text("starts", ""), "/"); ok {
		p.Starts = tenancy.StartRate{Jobs: number(jobs), Per: duration(per)}
	}
	if v := strings.Split(w.text("credit", ""), "/"); len(v) == 3 {
		p.Credit = tenancy.Credit{Max: cell.Cost(rate(v[0])), Refill: rate(v[1]), Extra: rate(v[2])}
	}
	return errorText(s.SetTenant(p))
}

// addPause adds a pause that is written as all, batch, all:op or batch:op.
func addPause(t *testing.T, ps tenancy.Pauses, part string, now cell.Instant) tenancy.Pauses {
	t.Helper()
	class, op, _ := strings.Cut(part, ":")
	p := tenancy.Pause{Operation: cell.Operation(op), Since: now}
	if class != "all" {
		var err error
		if p.Class, err = cell.ParseClass("pause", class); err != nil {
			t.Fatal(err)
		}
	}
	ps, err := ps.With("pause", p)
	if err != nil {
		t.Fatal(err)
	}
	return ps
}

func (s *script) organization(w scriptArgs) string {
	return errorText(s.SetOrganization(tenancy.OrganizationPolicy{
		Organization: cell.OrganizationID(w.at(0)),
		Weight:       cell.Weight(1000 * number(w.text("weight", "1"))),
		Reservation:  pairOf(w, "reserve", "0:0", rate), Limit: rate(w.text("limit", "0")),
	}))
}

func errorText(err error) string {
	if err != nil {
		return err.Error()
	}
	return ""
}

// laneNamed parses "tenant" as a batch lane and "tenant/i" as an interactive lane.
func laneNamed(text string) cell.Lane {
	if tenant, ok := strings.CutSuffix(text, "/i"); ok {
		return cell.Lane{Tenant: cell.TenantID(tenant), Class: cell.ClassInteractive}
	}
	return cell.Lane{Tenant: cell.TenantID(text), Class: cell.ClassBatch}
}

// item makes an item of a new job, whose tenant has the usual policy unless it has another.
func (s *script) item(w scriptArgs, name string) Item {
	it := Item{
		Lane: laneNamed(w.at(0)), Operation: cell.Operation(w.text("op", "op")), Created: s.now,
		Cost:        cell.Cost(duration(w.text("cost", "0s")).Microseconds()),
		Priority:    int32(number(w.text("priority", "0"))),
		Preemptible: w.has("preemptible"),
	}
	if d, ok := w.named["deadline"]; ok {
		it.Deadline = s.now.Add(duration(d))
	}
	if v, ok := w.named["keys"]; ok {
		for k := range strings.SplitSeq(v, ",") {
			key, most, _ := strings.Cut(k, ":")
			it.Keys = append(it.Keys, cell.ConcurrencyKey{Key: key, Max: number(most)})
		}
	}
	if s.tree.Tenant(it.Lane.Tenant) == nil {
		err := s.SetTenant(tenancy.TenantPolicy{Tenant: it.Lane.Tenant, Weight: cell.WeightDefault})
		if err != nil {
			s.t.Fatal(err)
		}
	}
	s.seq++
	it.ID, it.Seq = id(s.seq), s.seq
	if name == "" {
		s.counts[string(it.Lane.Tenant)]++
		name = fmt.Sprint(it.Lane.Tenant, s.counts[string(it.Lane.Tenant)])
	}
	s.ids[name], s.names[it.ID], s.items[name] = it.ID, name, it
	return it
}

func (s *script) addJobs(w scriptArgs) string {
	n := int64(1)
	if x, ok := strings.CutPrefix(w.at(1), "x"); ok {
		n = number(x)
	}
	for range n {
		it := s.item(w, "")
		if added, err := s.Add(it); !added || err != nil {
			s.t.Fatal(added, err)
		}
	}
	return ""
}
