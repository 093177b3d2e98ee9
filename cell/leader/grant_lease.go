package leader

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sched"
)

// leaseToCall seals a grant that the call's response will deliver.
func (l *Leader) leaseToCall(c *Call, g *sched.Grant) *lease {
	var le *lease
	if c.Poll == nil {
		le = l.newLease(c.session, g, engine.ChannelReport, c.Report.Sequence, c)
	} else {
		le = l.newLease(c.session, g, engine.ChannelLease, c.Poll.Sequence, c)
		if c.granted == 0 {
			l.draft.answer = append(l.draft.answer, c)
		}
	}

	c.left--
	c.granted++
	c.byClass[g.Item.Lane.Class.Index()]++
	c.bytes += g.Item.Bytes
	return le
}

// leaseWithheld seals a grant for a trial that its host cannot start yet. The log has it under the
// host's last poll, so a later leader takes it for a lost response and releases it.
func (l *Leader) leaseWithheld(host *session, g *sched.Grant) {
	le := l.newLease(host, g, engine.ChannelLease, host.pollSeq, nil)
	le.sequence = 0
	l.withhold(le)
}

// newLease seals a grant to a session. c is the call that delivers it, or nil.
func (l *Leader) newLease(
	s *session, g *sched.Grant, channel engine.Channel, sequence int64, c *Call,
) *lease {
	d := &l.draft
	le := &lease{
		job: g.Item.ID, laneState: l.laneState(g.Item.Lane), session: s, private: s.private(),
		channel: channel, sequence: sequence, charged: g.Cost, granted: d.now, duration: s.duration,
		expires: d.now.Add(s.duration), tenantSlotsMax: g.TenantSlotsMax,
	}

	d.grants++
	if d.grants == 1 {
		l.served.note(d.now, g.Item.Lane.Tenant)
	}
	l.hold(le)
	l.noteProbe(le, g.Item.Operation)
	l.measureGrant(le, g)
	if !le.private {
		l.chargedLane(le.laneState)
		l.spare(le)
	}

	f := &engine.GrantFact{ID: le.job, Units: g.Units, Lease: engine.Lease{
		Token: engine.Token{Nonce: d.random()}, Session: s.id.Name, Worker: s.worker,
		Channel: le.channel, Sequence: le.sequence,
		Duration: le.duration, Charged: le.charged, Private: le.private,
		Tier: uint8(g.Tier), Waited: l.logged(g.Wait),
	}}
	d.add(f, factBytes+len(f.Lease.Waited), ref{call: c, lease: le})
	return le
}

// spare exempts a lease from preemption by a class that its worker does not serve.
func (l *Leader) spare(le *lease) {
	if other := 1 - le.laneState.lane.Class.Index(); !le.session.classes[other] {
		l.sched.Spare(le.job)
	}
}

// granted completes a lease that is committed, and puts it into its call's answer.
func (l *Leader) granted(r ref, result *engine.Result) error {
	c, le := r.call, r.lease
	if c != nil {
		c.pending--
	}
	if result.Err != nil {
		if le.state == leaseVoid {
			return nil
		}
		return result.Err
	}

	j := l.state.Job(le.job)
	le.token = j.Lease.Token
	// A backlog would lose its share to retriesMax if jobs earned it at submission.
	if b := le.laneState; j.Attempt == 1 {
		b.retries = min(retriesMax, b.retries+l.cfg.RetryShare)
	}

	if c == nil {
		l.more = true // it is withheld, and its worker may be ready
		return nil
	}
	l.timeSilentHandler(le, j)
	leases := c.leases()
	if *leases == nil {
		*leases = make([]Leased, 0, c.granted)
	}
	*leases = append(*leases, l.leasedOf(le, j))
	return nil
}

// leases returns the lease list of the call's response.
func (c *Call) leases() *[]Leased {
	if c.Poll != nil {
		return &c.Poll.Leases
	}
	return &c.Report.Leases
}

// leasedOf describes a committed lease to its worker.
func (l *Leader) leasedOf(le *lease, j *engine.Job) Leased {
	leased := Leased{
		JobID: j.ID, Token: le.token, Lane: le.laneState.lane, Spec: j.Spec.Whole(),
		Attempt: j.Attempt, Failed: j.Failed, Created: j.Created, Duration: le.duration,
		Checkpoint: j.Checkpoint(), CanCheckpoint: l.Level() >= cell.Level6,
		AcceptsProgress: l.Level() >= cell.Level8,
		LogBytesMax:     l.logBytesMax(),

		ReportUsageEvery: l.sched.Budgets().ReportEvery(j.ID),
	}
	if l.Level() >= cell.Level9 { // the worker's reply would not pass an older gateway
		leased.TenantSlotsMax = le.tenantSlotsMax
	}
	return leased
}
