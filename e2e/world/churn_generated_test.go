package world

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// churnEvents are the changes of a fleet that a generated scene may have.
var churnEvents = []struct {
	name string
	do   func(*churnRig)
}{
	{"a restart of the small tenants' cell", func(r *churnRig) { r.restartCell(0) }},
	{"a restart of a flood's cell", func(r *churnRig) { r.restartCell(1) }},
	{"half of the fleet stops", func(r *churnRig) {
		for _, i := range r.rand.Perm(len(r.machines))[:len(r.machines)/2] {
			r.machines[i].stop()
		}
	}},
	{"a deploy that starts workers first", func(r *churnRig) { r.deploy(true) }},
	{"a deploy that stops workers first", func(r *churnRig) { r.deploy(false) }},
	{"a bad machine", func(r *churnRig) { r.addBadMachine(2+10*r.rand.Float64(), 5) }},
}

// churnWorkload has small tenants beside floods, and then one change. Times are in seconds.
type churnWorkload struct {
	Event                  string
	Slots, Workers, Floods int
	Load                   float64 // the part of the slots that small tenants use
	Run, FloodRun          float64 // medians
	Together               bool    // all small tenants are in the first cell

	change func(*churnRig)
}

func generateChurn(seed uint64) (generatedWorkload, layout) {
	random := rand.New(rand.NewPCG(seed, 5))
	between := func(low, high float64) float64 { return low * math.Pow(high/low, random.Float64()) }
	oneOf := func(values ...int) int { return values[random.IntN(len(values))] }

	event := churnEvents[seed%uint64(len(churnEvents))]
	w := &churnWorkload{
		Event: event.name, change: event.do,
		Slots: oneOf(32, 48, 64), Workers: oneOf(2, 4, 4, 8, 16), Floods: oneOf(1, 1, 2),
		Load: between(0.05, 0.2), Run: between(1, 4), FloodRun: between(10, 300),
		Together: oneOf(0, 1) == 1,
	}
	return w, layout{
		cells: oneOf(2, 2, 3, 6), gateways: oneOf(1, 2, 3), spray: oneOf(0, 1) == 1, seed: seed,
	}
}

func (w *churnWorkload) run(cells *cellsRig) figures {
	const floodAt, changeAt, until = 40, 60, 300
	r := cells.withChurn(w.Workers, w.Slots/w.Workers)

	quiet := r.tenants("quiet", r.in(0), 12)
	if !w.Together {
		quiet = r.spread("quiet", 12)
	}
	small := jobKind{"notify", pb.Class_CLASS_INTERACTIVE, w.Run / 2, w.Run * 2}
	r.steady("quiet", quiet, small, w.Load, until)

	r.sleepUntil(floodAt)
	var groups []string
	for i := range w.Floods {
		group := fmt.Sprint("flood", i)
		groups = append(groups, group)
		kind := longJobs(w.FloodRun/2, w.FloodRun*2)
		r.flood(group, r.tenants(group, r.in(1+i), 1), kind, until+w.FloodRun)
	}

	r.sleepUntil(changeAt)
	w.change(r)
	r.sleepUntil(until)

	f := figures{wait: r.p95("quiet", changeAt), equalShares: true}
	for _, group := range groups {
		f.shares = append(f.shares, r.tally(group, changeAt).useful())
	}
	f.busy = 100 * (f.sharedSlots() + r.tally("quiet", changeAt).useful()) / r.slots
	return f
}

func TestCellsOnChangingFleets(t *testing.T) {
	scoreCells(t, generateChurn, passMark{seeds: "1-7,20,21,28", passesMin: 7})
}
