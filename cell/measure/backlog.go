package measure

import (
	"cmp"
	"math"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// This file keeps the ledger of each backlog.

const (
	// ledgerFrom is the wait from which a backlog has a ledger, even if its jobs are not late yet.
	ledgerFrom = 5 * time.Second
	// A lane gets used to a new number of slots within about fleetSpan, or to a smaller one within
	// fleetSpanBacklog while it has a backlog.
	fleetSpan, fleetSpanBacklog = 30 * time.Second, 5 * time.Minute
	// The time that missing workers have cost shows within about owedSpan, if at all.
	owedSpan = time.Minute
	// An outage answers for a backlog's lack of slots for recoveryFactor times its own length.
	recoveryFactor = 2
	// Slots count as missing from this part on, if their workers have died or have stopped.
	deadMin, stoppedMin = 0.1, 0.2
	// Stopped workers are an outage if outageMin of the slots have been missing for replaceTime.
	outageMin, replaceTime = 0.3, 30 * time.Second
)

// backlog is the state of a lane's present backlog. It is kept for a [calmTime] after the
// last long wait, so that a relapse continues it.
type backlog struct {
	cause.Diagnosis // the ledger's; see reported

	ledger  cause.Ledger
	updated cell.Instant
	// ignored is the limit of the oldest job, while the ledger follows LaneSample.Others instead.
	ignored cell.WaitPart
	opened  bool // the ledger has the time before this leader
	slowed  bool // see cause.Lane.WasSlowed
	// pace is the time that each waiting job added, when the tenant's own jobs last held up the lane.
	pace    cause.Part
	missing float64 // the part of the slots, in the round before
	// depleted is how long outageMin of the slots have been missing.
	depleted time.Duration
	// owed is the time that missing workers have cost, and by which the wait has yet to grow.
	owed cause.Part
	// recovery is the seconds for which the lane may still lack slots because workers were missing.
	recovery float64
}

// reported returns the diagnosis without the distinction that only the ledger needs.
func (b *backlog) reported() cause.Diagnosis {
	return cause.Diagnosis{Cause: b.Cause.Measured(), Neighbour: b.Neighbour}
}

// inquiry is a backlog's part of a round.
type inquiry struct {
	backlog

	evidence  *cause.Evidence // nil if the late jobs expired, so that the ledger stays as it is
	target    time.Duration
	longest   time.Duration // see LaneSample
	ended     int64         // late waits
	waited    time.Duration // their total
	pause     *tenancy.Pause
	probation cell.Operation

	hadProbation bool // see activity.probation

	keysWithheld, beganInSplit bool // see LaneSample

	// Decide sets the remaining fields.
	account *cause.Account
	outage  cause.Account // that holds up the lane now, if any
	charges cause.Charges
}

// beginInquiry takes the evidence of a lane's backlog, and copies what Decide needs.
func (r *Round) beginInquiry(t *lateness, data *laneData, within time.Duration) *inquiry {
	if r.began.Sub(t.backlog.updated) > max(calmTime(within), 2*r.interval()) {
		t.backlog = backlog{ignored: t.backlog.ignored}
	}
	data.judged.Was, data.judged.WasSlowed = t.backlog.Diagnosis, t.backlog.slowed
	if data.late == 0 && t.evidence == nil && t.stranded == nil {
		t.backlog.ledger.Shrink(data.longest)
		t.backlog.owed.Seconds = min(t.backlog.owed.Seconds, data.longest.Seconds())
		return nil
	}

	inq := &inquiry{
		backlog: t.backlog, evidence: t.evidence, target: within, ended: t.unjudged, waited: t.waited,
		charges: cause.Charges{Ended: t.stranded},
	}
	t.evidence, t.unjudged, t.waited, t.stranded = nil, 0, 0, nil
	return inq
}

// settle charges the growth of a lane's longest wait, and reads its account from the ledger.
func (r *Round) settle(data *laneData, verdict *cause.Verdict) {
	inq := data.inquiry
	defer inq.chargeEnded()
	if inq.evidence == nil {
		return
	}

	known := inq.Cause != cause.Unknown || inq.keysWithheld || inq.evidence.SeenEnough()
	r.charge(data, verdict)
	if !known {
		return
	}

	// On average, half of a burst is ahead of each of its jobs.
	ahead := inq.pace
	ahead.Seconds *= data.judged.Unusual() / 2
	a, overdue := inq.ledger.Account(inq.target, ahead)
	inq.Diagnosis, inq.charges.Wait, inq.charges.Overdue = a.Diagnosis, a.Parts, overdue
	inq.slowed = a.Responsible() != cause.Tenant && (inq.slowed || verdict.Slowed())

	// An outage or a pause needs action, whoever is responsible for the wait so far.
	if inq.outage.Cause != cause.Unknown {
		inq.outage.Parts, inq.outage.Sides = a.Parts, a.Sides
		a = inq.outage
	}
	a.Cause = a.Cause.Measured()
	inq.account = &a
}

// chargeEnded divides the time by which the round's started and dropped jobs were late.
func (inq *inquiry) chargeEnded() {
	if inq.ended > 0 {
		each := inq.ledger.Beyond(inq.waited/time.Duration(inq.ended), inq.target)
		inq.charges.Ended = inq.charges.Ended.Plus(each, float64(inq.ended))
	}
}

// charge divides the growth of a lane's longest wait as its measured parts have grown. A wait for
// slots goes first to the workers that are missing, up to the time that they have cost.
func (r *Round) charge(data *laneData, verdict *cause.Verdict) {
	inq, ledger := data.inquiry, &data.inquiry.ledger
	grown := ledger.Advance(r.interval(), inq.evidence, inq.longest)
	isNew := !inq.opened
	if isNew {
		r.open(inq)
	}

	leverage := verdict.Leverage(&data.judged, data.fleet)
	missing, loss := r.missing(data)
	r.countLoss(data, missing, leverage, loss.Cause)
	if missing == 0 {
		loss = earlier(inq.owed.Cause)
	}

	// The extra slots of a deploy or a brief peak are not missed, so the longer average must agree.
	inq.depleted += r.interval()
	if missing < outageMin || !data.judged.Load.LostWorkers(data.pool.installed) {
		inq.depleted = 0
	}
	dying := missing > 0 && data.pool.lostPart() > lostMax && data.pool.losing

	// The idle slots of a dead worker hold up nobody once it has been replaced.
	if p := data.pool; missing == 0 && p.stalled > 0 && p.added() > 0 && !data.ownWorkers {
		grown[cause.WaitSlots] += grown[cell.WaitUnasked]
		grown[cell.WaitUnasked] = 0
	}

	due := ledger.Due()
	for p, d := range grown {
		if d == 0 {
			continue
		}

		part, weight := cell.WaitPart(p), float64(d)/float64(grown.Total())
		found, seconds := r.explain(data, verdict, part), due*weight
		if found.Responsible() == cause.Tenant && (missing == 0 || inq.pace.Seconds == 0) {
			inq.pace = cause.Part{Cause: found.Cause, Seconds: data.judged.Pace() * (1 - missing)}
		} else if missing == 0 && (found.Cause.LimitsOperation() || found.Cause.Row().Slots) {
			inq.pace = cause.Part{} // the tenant is no longer blamed for the jobs that are still waiting
		}

		switch paid := min(seconds, inq.owed.Seconds); {
		case part == cell.WaitNoWorker:
			inq.owe(found.Cause, -paid)
		case part == cause.WaitSlots && inq.owed.Seconds > 0:
			ledger.Charge(loss, paid)
			inq.owed.Seconds, seconds = inq.owed.Seconds-paid, seconds-paid
		}
		ledger.Charge(found, seconds)

		if weight > 0.5 && inq.stops(&found, part) {
			inq.outage = found
		} else if part == cause.WaitSlots && (dying || inq.depleted >= replaceTime) {
			inq.outage = loss
		}
	}
	inq.owed.Seconds = min(inq.owed.Seconds, leverage*data.longest.Seconds())

	if isNew && missing == 0 {
		inq.expectRecovery()
	}
}

// expectRecovery takes up an outage that a new ledger finds in its wait. It ended before ledgerFrom
// or under another leader, so countLoss has not seen it.
func (inq *inquiry) expectRecovery() {
	if outage := inq.ledger.Outage(); recoveryFactor*outage.Seconds > inq.recovery {
		inq.recovery, inq.owed.Cause = recoveryFactor*outage.Seconds, outage.Cause
	}
}

// countLoss adds the time that missing workers have cost a backlog in this round.
func (r *Round) countLoss(data *laneData, missing, leverage float64, why cause.Reason) {
	inq := data.inquiry

	// A worker's silence is noticed only after some seconds.
	unnoticed := 0.0
	if data.pool.stalled > 0 {
		unnoticed = max(0, missing-inq.missing) * ledgerFrom.Seconds()
		inq.ledger.Refund(unnoticed)
	}
	inq.missing = missing

	inq.owed.Seconds *= math.Exp(-r.elapsed / owedSpan.Seconds())
	switch lost := missing*r.elapsed + unnoticed; {
	case missing > 0:
		inq.owe(why, min(r.elapsed+unnoticed, leverage*lost))
		inq.recovery += recoveryFactor * lost
	case inq.recovery > 0:
		inq.owe(inq.owed.Cause, r.elapsed*data.shortfall(leverage))
		inq.recovery -= r.elapsed
	}
}

// shortfall returns the part of its normal slots that a lane's backlog lacks, which may be negative.
// After an outage, other tenants catch up at its expense, and dead workers still hold its jobs.
func (data *laneData) shortfall(leverage float64) float64 {
	const headroom = 0.2 // the part of the slots that a backlog must leave free

	p := data.pool
	normal := max(1, data.judged.Share, data.fleet*(1/leverage-headroom))
	working := 1 - float64(p.stalled)/max(1, p.installed)
	return max(-1, 1-working*data.judged.Held/normal)
}

func (inq *inquiry) owe(to cause.Reason, seconds float64) {
	inq.owed = cause.Part{Cause: to, Seconds: inq.owed.Seconds + seconds}
}

// open charges the time before this leader. Beyond the failover itself, it belongs to the cause that
// the backlog has brought with it, if any.
func (r *Round) open(inq *inquiry) {
	inq.opened = true
	inherited := inq.evidence.Inherited()
	gap := min(inherited, r.gap).Seconds()
	rest := inherited.Seconds() - gap - inq.ledger.Total()

	before := inq.Cause
	if inq.keysWithheld {
		before = cmp.Or(before, cause.Move)
	}
	if rest > 0 {
		inq.ledger.Charge(earlier(before), rest)
	}
	if gap > 0 {
		inq.ledger.Charge(earlier(cause.Failover), gap)
	}
}

// stops reports whether a cause is a pause or an outage that is being observed now.
func (inq *inquiry) stops(a *cause.Account, part cell.WaitPart) bool {
	absent := a.Cause == cause.NoWorker && part == cell.WaitNoWorker && inq.evidence.SeenEnough()
	return !a.Stale &&
		(absent || a.Cause.Category() == cause.Fault || inq.evidence.Blocked == cause.Paused)
}

// missing returns the part of its earlier slots that a lane's pool lacks, and why. A worker that has
// been replaced is not missing.
func (r *Round) missing(data *laneData) (float64, cause.Account) {
	p := data.pool
	before := cmp.Or(data.fleet, p.installed, 1)
	switch part := 1 - (p.installed-float64(p.stalled))/before; {
	case data.ownWorkers:
	case (p.losing || p.stalled > 0) && part > deadMin:
		return part, cause.Of(cause.Fault)
	case part > stoppedMin:
		return part, cause.Of(cause.WorkersLost)
	}
	return 0, cause.Account{}
}

// shareFleet tells the lanes that are new to a pool how many slots the others are used to.
func (p *pool) shareFleet() {
	for _, data := range p.all {
		p.fleet = max(p.fleet, data.fleet)
	}
	for _, data := range p.all {
		data.fleet = cmp.Or(data.fleet, p.fleet)
	}
}

// followFleet returns the slots that a lane is used to. Late jobs never get used to an outage.
func (r *Round) followFleet(data *laneData) float64 {
	span := fleetSpan
	if inq := data.inquiry; inq != nil && data.pool.installed < data.fleet {
		if inq.depleted > 0 && data.late > 0 {
			return data.fleet
		}
		span = fleetSpanBacklog
	}

	if slots := data.pool.lasting(); data.fleet == 0 || (!data.pool.losing && slots > 0) {
		return slots + (cmp.Or(data.fleet, slots)-slots)*math.Exp(-r.elapsed/span.Seconds())
	}
	return data.fleet
}

// endInquiry stores a lane's ledger, and the account of its late jobs. Accounts are never modified,
// because readers share them.
func (r *Round) endInquiry(l *lane, inq *inquiry, late int64) {
	t := l.lateness

	// A tenant may have been deleted during the round.
	inq.ledger.Forget(r.c.Forgot)
	if r.c.Forgot(inq.Neighbour) {
		inq.Neighbour = ""
	}
	if a := inq.account; a != nil && r.c.Forgot(a.Neighbour) {
		a.Neighbour = ""
	}

	t.backlog = inq.backlog
	t.backlog.updated = r.began
	if late == 0 {
		t.charges.Ended = t.charges.Ended.Plus(inq.charges.Ended, 1)
		return
	}

	t.lastLate = r.began
	t.charges.Add(inq.charges)
	r.c.attribute(l, inq.reported(), late)
	if inq.account != nil {
		t.account = inq.account
	} else if t.account == nil || t.account.Diagnosis != inq.reported() {
		t.account = &cause.Account{Diagnosis: inq.reported()}
	}
}
