package users

import (
	"context"
	"time"

	"github.com/fairlead/fairlead/e2e/ledger"
)

const (
	// machineRecovery covers an election, and the backoff of the gateway and of the workers.
	machineRecovery = 8 * time.Second
	// cueWaitMax is how long a fault waits for its cue.
	cueWaitMax = 3 * time.Second
	// stallMin is the shortest stop of this process that counts as a disturbance.
	stallMin = 500 * time.Millisecond
)

// signal tells a fault that waits for the cue that it may strike, and gives it a moment to do so.
func (r *run) signal(t *tenant, c cue) {
	if t.Cell != CellA {
		return
	}
	select {
	case r.cues[c] <- struct{}{}:
		time.Sleep(time.Microsecond)
	default:
	}
}

func (r *run) breakMachine(ctx context.Context, in incident) {
	f := in.fault
	d := ledger.Disturbance{What: in.String(), Cell: f.Cell, FillsDisk: f.Harm == Fill}

	// A cell renews every lease when it restarts or elects a leader, but not when it was cut off.
	d.LosesLeases = f.Target == Gateway || f.Harm == Suspend
	repair := r.cluster.Break(f, func() {
		if in.cue != "" {
			select {
			case <-r.cues[in.cue]:
			case <-time.After(cueWaitMax):
			}
		}
		d.Begin = r.Now()
	})
	if repair == nil {
		return
	}

	broken := r.Now()
	sleep(ctx, in.length)
	if f.Harm == Kill && f.Target == WholeCell {
		d.Outage = ledger.Span{Begin: broken, End: r.Now()}
	}
	repair()

	d.End = r.Now() + machineRecovery
	r.Update(func(h *ledger.History) { h.Disturbances = append(h.Disturbances, d) })
	r.Count(f.String())
}

// rollOut replaces every worker, one after another.
func (r *run) rollOut(ctx context.Context) {
	for i := range r.plan.workers {
		r.crew.current[i].Load().deploy()
		sleep(ctx, drainTimeout+pollEvery)
	}
}

// watchMachine records the times at which a busy machine did not run this process.
func (r *run) watchMachine(ctx context.Context) {
	const tick = 100 * time.Millisecond
	for before := r.Now(); sleep(ctx, tick); before = r.Now() {
		if stall := r.Now() - before - tick; stall > stallMin {
			d := ledger.Disturbance{
				Begin: before, End: r.Now() + stall, What: "the machine is busy",
				LosesLeases: stall > realGrace,
			}
			r.Update(func(h *ledger.History) {
				h.Disturbances = append(h.Disturbances, d)
				h.Stalled += stall
			})
		}
	}
}
