package replica

import (
	"bytes"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// erase closes and wipes a tenant, and returns the index of the last entry.
func (c *stateBuilder) erase(id cell.TenantID, epoch cell.Epoch) uint64 {
	c.add(&engine.EraseFact{Tenant: id, Epoch: epoch})
	c.flush()
	for _, class := range cell.Classes() {
		lane := cell.Lane{Tenant: id, Class: class}
		c.add(&engine.WipeFact{Lane: lane, Move: engine.Erasure(), Max: 100})
		c.flush()
	}
	return c.index
}

// reload replaces the state with its own snapshot.
func (c *stateBuilder) reload() {
	c.t.Helper()
	snapshot, err := c.s.Snapshot()
	if err != nil {
		c.t.Fatal(err)
	}
	var saved bytes.Buffer
	if _, err := snapshot.WriteTo(&saved); err != nil {
		c.t.Fatal(err)
	}
	if err := c.s.Restore(&saved); err != nil {
		c.t.Fatal(err)
	}
}

func TestLastErasure(t *testing.T) {
	lane := cell.Lane{Tenant: "acme", Class: cell.ClassBatch}
	move := cell.Move{Migration: "m", Attempt: 1}
	policy := func(epoch cell.Epoch, key tenancy.DataKey) *engine.PolicyFact {
		return &engine.PolicyFact{Policy: tenancy.TenantPolicy{
			Tenant: "acme", Weight: cell.WeightDefault, Epoch: epoch, DataKey: key,
		}}
	}
	expire := func(c *stateBuilder, id cell.JobID) {
		c.add(&engine.CancelFact{ID: id, Tenant: "acme"})
		c.flush()
		c.now = c.now.Add(48 * time.Hour)
		c.flush()
		if left := c.s.state.Lane(lane).Left(); left != 0 {
			c.t.Fatalf("%d records are left, want 0", left)
		}
	}

	cases := map[string]struct {
		prepare func(*stateBuilder)
		rewrite bool
	}{
		"only settings":               {func(c *stateBuilder) { c.add(policy(2, "")) }, false},
		"only settings in a snapshot": {func(c *stateBuilder) { c.reload() }, false},
		"a job":                       {func(c *stateBuilder) { c.job("acme", nil) }, true},
		"an expired job":              {func(c *stateBuilder) { expire(c, c.job("acme", nil)) }, true},
		"a job from a snapshot that has expired": {func(c *stateBuilder) {
			id := c.job("acme", nil)
			c.flush()
			c.reload()
			expire(c, id)
		}, true},
		"a schedule": {func(c *stateBuilder) {
			c.add(&engine.ObjectFact{Lane: lane, Kind: 1, ID: "nightly", Data: []byte("payload")})
		}, true},
		"a job batch": {func(c *stateBuilder) { c.add(&engine.BatchFact{Lane: lane, ID: "b"}) }, true},
		"a rejected import": {func(c *stateBuilder) {
			c.add(&engine.ImportFact{Lane: lane, Move: move, Records: []byte("payload")})
		}, true},
		"a former data key": {func(c *stateBuilder) {
			c.add(policy(2, "key"))
			c.add(policy(3, ""))
		}, true},
		"a data key in a snapshot": {func(c *stateBuilder) {
			c.add(policy(2, "key"))
			c.flush()
			c.reload()
		}, true},
		"a job under a reused id": {func(c *stateBuilder) {
			c.erase("acme", 10)
			c.add(policy(11, ""))
			c.job("acme", nil)
		}, true},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := newStateBuilder(t)
			c.tenant("acme")
			c.tenant("globex")
			c.job("globex", nil)
			c.flush()
			tc.prepare(c)

			want := c.erase("acme", 20)
			if !tc.rewrite {
				want = 0
			}
			if got := c.s.LastErasure(); got != want {
				t.Errorf("got entry %d, want %d", got, want)
			}
		})
	}
}

// The log deletes the old files only after the state is replaced.
func TestLastErasureSurvivesARestore(t *testing.T) {
	c := newStateBuilder(t)
	c.tenant("acme")
	c.job("acme", nil)
	want := c.erase("acme", 20)
	c.reload()
	if got := c.s.LastErasure(); got != want {
		t.Errorf("got entry %d, want %d", got, want)
	}
}
