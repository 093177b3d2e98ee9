package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Idempotency keys outlive their jobs, and can make a state too large for a full check.
func TestKeysMakeAStateLarge(t *testing.T) {
	c := newStateBuilder(t)
	c.tenant("acme")
	c.flush()
	if !small(c.s.state) {
		t.Error("an empty cell is not checked at once")
	}
	for i := range fullCheckRecordsMax {
		id := c.job("acme", func(sp *engine.Spec) {
			sp.Key, sp.Retention = fmt.Sprint(i), time.Second
		})
		c.add(&engine.CancelFact{ID: id, Tenant: "acme"})
	}
	c.flush()
	for c.now = c.now.Add(time.Minute); c.s.state.JobCount() > 0 && c.index < 100; {
		c.flush()
	}
	if s := c.s.state; s.JobCount() > 0 || small(s) {
		t.Errorf("%d jobs and %d keys, checked at once: %v", s.JobCount(), s.Keys(), small(s))
	}
}

// A leader is not installed if the state changed while the leader was being built.
func TestStateChangeAbortsLeaderSetup(t *testing.T) {
	c := newStateBuilder(t)
	c.tenant("acme")
	c.flush()
	err := c.s.makeLeader(t.Context(),
		func(*engine.Tenant) { c.s.state.Apply(c.index+1, &engine.Entry{Time: c.now}) },
		func(*leader.Leader) { t.Error("a leader of an outdated state was installed") })
	if !errors.Is(err, errOvertaken) {
		t.Errorf("got %v, want %v", err, errOvertaken)
	}
}

// stateBuilder fills a cell with jobs by applying log entries before it has a leader.
type stateBuilder struct {
	t     testing.TB
	s     *Replica
	now   cell.Instant
	index uint64
	ids   uint64
	facts []engine.Fact
}

func newStateBuilder(t testing.TB) *stateBuilder {
	t.Helper()
	cfg := DefaultConfig()
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c := &stateBuilder{t: t, s: s, now: s.Now()}
	c.add(&engine.LimitsFact{Limits: cfg.Leader.Limits})
	return c
}

func (c *stateBuilder) add(f engine.Fact) {
	c.facts = append(c.facts, f)
	if len(c.facts) == 1000 {
		c.flush()
	}
}

func (c *stateBuilder) flush() {
	c.index++
	c.s.Apply(c.index, engine.AppendEntry(nil, &engine.Entry{Time: c.now, Facts: c.facts}))
	c.facts = c.facts[:0]
}

func (c *stateBuilder) tenant(id cell.TenantID) {
	c.add(&engine.PolicyFact{
		Policy: tenancy.TenantPolicy{Tenant: id, Weight: cell.WeightDefault, Epoch: 1},
	})
}

// job submits a job that must be accepted.
func (c *stateBuilder) job(id cell.TenantID, change func(*engine.Spec)) cell.JobID {
	c.ids++
	f := &engine.SubmitFact{
		Tenant: id, Class: cell.ClassBatch,
		Spec: engine.Spec{
			Operation: "report.render", Content: engine.Parts{
				Payload: engine.Payload{Kind: engine.PayloadJSON, Data: []byte(`{"n":1}`)},
			}.Pack(), Retention: time.Hour,
			Retry: engine.Retry{AttemptsMax: 5, DelayMin: time.Second, DelayMax: time.Minute},
		},
	}
	binary.BigEndian.PutUint64(f.ID[:], 1<<63|c.ids)
	if change != nil {
		change(&f.Spec)
	}
	c.add(f)
	return f.ID
}
