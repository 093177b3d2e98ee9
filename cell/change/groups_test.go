package change

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// staff lets only some workers run a job in each second of a time. All others are gone.
func (r *rig) staff(d, ran time.Duration, workers ...int) {
	sample := func(session string) WorkerSample {
		return WorkerSample{Gone: !slices.ContainsFunc(workers, func(n int) bool {
			return session == fmt.Sprint("w", n)
		})}
	}

	for range d / time.Second {
		for _, n := range workers {
			r.run("acme", "op", n, ran, false)
		}
		r.now = r.now.Add(time.Second)

		r.Begin(r.now, time.Second)
		for r.Workers(64, sample) {
		}
		r.Finish(int64(4 * len(workers)))
	}
}

func TestWorkersThatChangeAlikeAreOneGroup(t *testing.T) {
	const minute, run = time.Minute, time.Second
	for name, c := range map[string]struct {
		play func(*rig)
		want []Group
	}{
		"a slowdown": {func(r *rig) { r.staff(minute, 5*run, 1, 2, 3, 4) }, []Group{{Run, 4, 4}}},
		"a deploy":   {func(r *rig) { r.staff(minute, run, 5, 6, 7, 8) }, nil},
		"a restart":  {func(r *rig) { r.staff(minute, run, 1, 2, 3, 5) }, nil},
	} {
		r := newRig()
		r.staff(2*minute, run, 1, 2, 3, 4)
		c.play(r)

		if got := r.Report().Groups; !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
		if omitted := r.Report().Omitted[Worker]; omitted > 0 {
			t.Errorf("%s: %d more workers are said to have changed", name, omitted)
		}
	}
}

func TestAKnownCauseComesBeforeItsVictims(t *testing.T) {
	r := newRig()
	r.pass(time.Minute, r.behave(behavior{jobs: 2, ran: time.Second}))
	r.pass(time.Minute, r.behave(behavior{jobs: 2, ran: 3 * time.Second}))

	r.Begin(r.now, time.Second)
	r.Unoffered("other")
	r.Tenant("acme", r.tenants["acme"], Sample{})
	r.Tenant("other", r.tenants["other"], Sample{Probation: true})
	r.Finish(10)

	rows := r.Report().Rows
	if !slices.ContainsFunc(rows[:2], func(row Row) bool { return row.Probation }) ||
		!slices.ContainsFunc(rows[:2], func(row Row) bool { return row.Unoffered }) {
		t.Errorf("got %+v", rows)
	}
}
