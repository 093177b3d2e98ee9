package leader

import (
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// sizedCell is a cell with default settings on a machine of a given size. Entries pass through the
// codec, so its state takes the memory that a replica's does.
type sizedCell struct {
	tb       rapid.TB
	state    *engine.State
	lead     *Leader
	now      cell.Instant
	jobs     uint64
	sequence int64
}

// sizedConfig returns the configuration for a value of the setting limits.memory.
func sizedConfig(memory int64, options ...func(*Config)) Config {
	cfg := DefaultConfig()
	cfg.Capacity.MemoryBytes = memory / 100 * 92
	if memory >= 256<<20 { // a real size, to which the least memory for decoding applies
		cfg.Capacity.MemoryBytes = min(cfg.Capacity.MemoryBytes, memory-96<<20)
	}
	for _, option := range options {
		option(&cfg)
	}
	return cfg
}

// reopen gives the cell's state to a new leader.
func (c *sizedCell) reopen(memory, disk int64, options ...func(*Config)) {
	var err error
	c.lead, err = New(sizedConfig(memory, options...), c.state, c.now)
	c.must(err)
	c.lead.SetDiskSize(disk)
}

// newSizedCell returns a cell of 200 tenants for a value of the setting limits.memory.
func newSizedCell(tb rapid.TB, memory, disk int64, options ...func(*Config)) *sizedCell {
	c := &sizedCell{tb: tb, now: epoch}
	var err error
	c.state, err = engine.New(engine.DefaultLimits())
	c.must(err)
	c.reopen(memory, disk, options...)

	p := &Policy{}
	for i := range 200 {
		p.Policies = append(p.Policies,
			tenancy.TenantPolicy{Tenant: tenantName(i), Weight: cell.WeightDefault, Epoch: 1})
	}
	c.call(&Call{Policy: p})
	return c
}

func (c *sizedCell) must(err error) {
	if err != nil {
		c.tb.Helper()
		c.tb.Fatal(err)
	}
}

func (c *sizedCell) call(call *Call) {
	c.lead.Enqueue(call)
	c.wait(time.Microsecond)
	c.must(call.Err)
}

// wait advances the time, and commits entries until the leader has nothing to do.
func (c *sizedCell) wait(d time.Duration) {
	c.now = c.now.Add(d)
	for {
		entry, _ := c.lead.Seal(c.now, c.state.Index())
		if entry == nil && len(c.lead.queue) == 0 {
			return
		}
		if entry == nil {
			continue
		}
		logged := engine.AppendEntry(nil, entry)
		entry, err := engine.DecodeEntry(logged)
		c.must(err)
		entry.Logged = logged
		_, err = c.lead.Applied(c.now, c.state.Apply(c.state.Index()+1, entry))
		c.must(err)
	}
}

func (c *sizedCell) lane(tenant int) *engine.Lane {
	return c.state.Lane(cell.Lane{Tenant: tenantName(tenant), Class: cell.ClassBatch})
}

// sizedJob describes a job. Without ownKey it has the brief idempotency key of an SDK.
type sizedJob struct {
	tenant, payload              int
	ownKey, webhook, interactive bool
}

// submit submits n jobs, and returns the number accepted and the last rejection.
func (c *sizedCell) submit(n int, job sizedJob) (accepted int, err error) {
	payload := engine.Payload{Kind: engine.PayloadData, Data: make([]byte, job.payload)}
	f := engine.SubmitFact{
		Tenant: tenantName(job.tenant), Class: cell.ClassBatch, Spec: engine.Spec{
			Operation: "report.render", Content: engine.Parts{Payload: payload}.Pack(),
			Retention: 24 * time.Hour, Retry: engine.Retry{
				AttemptsMax: 20, FailedRetentionSeconds: 14 * 24 * 3600,
				DelayMin: time.Minute, DelayMax: time.Minute,
			},
		},
	}
	if job.interactive {
		f.Class = cell.ClassInteractive
	}
	if !job.ownKey {
		f.Spec.KeyWindow = c.lead.core.cfg.RetryKeyWindow
	}
	if job.webhook {
		f.Spec.Links = &engine.Links{
			Callback: engine.Callback{URL: "https://a.test", AttemptsMax: 20},
		}
	}
	s := &Submit{}
	for range n {
		c.jobs++
		binary.BigEndian.PutUint64(f.ID[8:], c.jobs)
		f.Spec.Key = f.ID.String()
		s.Items = append(s.Items, f)
	}
	c.call(&Call{Submit: s})
	for _, r := range s.Results {
		if r.Err != nil {
			err = r.Err
		} else {
			accepted++
		}
	}
	return accepted, err
}

func (c *sizedCell) mustSubmit(n int, job sizedJob) {
	c.tb.Helper()
	_, err := c.submit(n, job)
	c.must(err)
}

// flood submits jobs until one is rejected, and returns the number accepted.
func (c *sizedCell) flood(job sizedJob) (total int) {
	for {
		n, err := c.submit(100, job)
		total += n
		if err != nil {
			return total
		}
	}
}

// work runs as many attempts as there are ready jobs.
func (c *sizedCell) work(outcome func(Leased) Outcome) {
	c.workOn(int(c.state.Count(engine.Ready)), outcome)
}

// workOn runs n attempts.
func (c *sizedCell) workOn(n int, outcome func(Leased) Outcome) {
	for left := n; left > 0; {
		c.sequence++
		p := &Poll{
			Session: SessionID{Name: "0123456789abcdef"}, Worker: "worker-1", Slots: 1000,
			Operations: []cell.Operation{"report.render"}, Classes: [2]bool{true, true},
			Want: min(left, 64), Sequence: c.sequence, Until: c.now.Add(time.Second),
			LeaseDuration: time.Minute,
		}
		c.call(&Call{Poll: p})
		if len(p.Leases) == 0 {
			c.tb.Fatalf("none of %d ready jobs was leased", left)
		}
		r := &Report{Session: p.Session}
		for _, le := range p.Leases {
			o := outcome(le)
			o.JobID, o.Token = le.JobID, le.Token
			r.Outcomes = append(r.Outcomes, o)
		}
		c.call(&Call{Report: r})
		left -= len(p.Leases)
	}
}

func smallResult(Leased) Outcome {
	result := engine.Payload{Kind: engine.PayloadData, Data: []byte("12345678")}
	return Outcome{Kind: engine.OutcomeSuccess, Result: result}
}

// distinctErrors returns outcomes whose errors differ, so that a history cannot share them.
func distinctErrors(kind engine.OutcomeKind, bytes int) func(Leased) Outcome {
	return func(le Leased) Outcome {
		return Outcome{Kind: kind, Error: fmt.Sprint(le.Attempt, strings.Repeat("e", bytes))}
	}
}

// failWebhooks fails one delivery of every webhook.
func (c *sizedCell) failWebhooks() {
	for j := range c.state.Jobs {
		if j.IsPost() && !j.State.Ended() {
			failure := fmt.Sprint(j.Attempt, strings.Repeat(" refused", 30))
			f := &engine.PostFact{ID: j.ID, Attempt: j.Attempt, Error: failure}
			c.lead.Enqueue(&Call{Link: &Link{Tenant: j.Lane.ID.Tenant, Post: f}})
		}
	}
	c.wait(time.Microsecond)
}
