package users

import (
	"fmt"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// The workers of some plans offer these operations only by their prefix.
const (
	opPrefix = "report.*"
	opDaily  = "report.daily"
	opFax    = "report.fax"
)

// lateMishap is when a job harms its worker. Until then, the promises about time apply.
const lateMishap = Length - 8*time.Second

// AddRarities adds tenants to a plan from [Generate] that bring about the [ledger.Moments], which
// chance seldom reaches. It returns the plan.
func (p *Plan) AddRarities() *Plan {
	g := &generator{dice: newDice(p.Seed, 1), plan: p, weather: weatherOf(p.Seed)}

	switch g.weather {
	case fair:
		p.prefixes = []string{opPrefix}
		g.addRegulars()
		g.addSmallOutage()
		if p.Seed/8%2 == 0 {
			g.addExtra(opDaily, CellA, work{steps: 1, mishap: strays, mishaps: 1}, lateMishap)
		} else {
			g.addPayments(work{steps: 1, mishap: lingers, mishaps: 1}, lateMishap)
		}
	case contended:
		g.addRegulars()
		g.addPayments(work{steps: 1, mishap: crashes, mishaps: 1}, lateMishap)
	case moving:
		p.prefixes = []string{opPrefix}
		g.addMover()
	case stormy, evacuating, poisoned:
		w := work{
			steps: 1, stepTime: g.seconds(1, 3), mishaps: 1, pause: time.Second,
			mishap: pick(g.dice, unharmed, unharmed, snoozes),
		}
		g.addPayments(w, every(2*time.Second, 0, Length)...)
		if g.weather == evacuating {
			p.incidents = append(p.incidents, incident{action: rollOut, at: Length - 5*time.Second})
		}
	case cramped:
		g.addExtra(opPing, CellB, work{steps: 1}, every(10*time.Second, time.Second, Length)...)
	}
	return p
}

func every(interval, begin, end time.Duration) (times []time.Duration) {
	for at := begin; at < end; at += interval {
		times = append(times, at)
	}
	return times
}

// addExtra adds a tenant that submits one job at each of the times.
func (g *generator) addExtra(operation, cell string, w work, times ...time.Duration) *tenant {
	tenants := g.plan.tenants
	t := &tenant{cohort: tenants[len(tenants)-1].cohort + 1}
	t.Tenant = ledger.Tenant{
		Name: fmt.Sprintf("tenant-%02d", len(tenants)+1), Cell: cell, Weight: 1,
		Traits: []string{"rare", operation},
	}

	for _, at := range times {
		g.jobs++
		o := &order{
			work: w,
			Name: fmt.Sprintf("rare-%04d", g.jobs), Tenant: t.Name, Operation: operation,
			Attempts: 2, BackoffMax: time.Second,
		}
		t.waves = append(t.waves, wave{at: at, orders: []*order{o}})
	}
	g.plan.tenants = append(g.plan.tenants, t)
	return t
}

// addPayments adds a tenant whose jobs run at most once.
func (g *generator) addPayments(w work, times ...time.Duration) {
	for _, v := range g.addExtra(opPing, CellA, w, times...).waves {
		v.orders[0].AtMostOnce, v.orders[0].Attempts = true, 1
	}
}

// addRegulars adds small tenants whose load needs a floor of several slots. They rest together, and
// only the floor then keeps a flood out of their slots.
func (g *generator) addRegulars() {
	for range 4 {
		g.addExtra(opPing, CellA, work{steps: 1, stepTime: 3 * time.Second},
			every(4*time.Second, 0, Length/2)...)
	}
}

// addSmallOutage lets a provider reject tenants that each have too few jobs to prove it.
func (g *generator) addSmallOutage() {
	outage := ledger.Span{Begin: 2500 * time.Millisecond, End: 9 * time.Second}
	for range 6 {
		g.addExtra(opFax, CellA, work{steps: 1}, outage.Begin)
	}
	g.plan.troubles = append(g.plan.troubles,
		trouble{Span: outage, operation: opFax, mishap: rejected})
}

// addMover adds a tenant that moves before any other, with a part of its quota used. Its jobs store
// a checkpoint and then hang, so that no later change carries the checkpoint to the target.
func (g *generator) addMover() {
	const quota, shadowTime = 10, 2 * time.Second
	w := work{
		steps: 2, stepTime: time.Second, checkpoints: true, mishap: hangs, mishaps: 1, stride: 1,
	}
	times := append(every(time.Second, 0, 6*time.Second),
		every(time.Second, Length-6*time.Second, Length)...)

	t := g.addExtra(opDaily, CellA, w, times...)
	t.Quota = quota
	for _, v := range t.waves {
		v.orders[0].Timeout = 8 * time.Second
	}
	g.plan.incidents = append(g.plan.incidents, incident{
		at: time.Second, action: move, tenant: t,
		stops: &stops{shadowing: func() { time.Sleep(shadowTime) }, divided: func() {}},
	})
}
