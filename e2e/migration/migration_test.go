package migration

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/migrate"
)

// Invariants for every step, and for the final state.
func (w *simulation) check() {
	w.t.Helper()
	open := map[cell.Class]cell.ID{}
	for _, id := range w.names {
		n := w.cells[id]
		for _, c := range cell.Classes() {
			l := n.state.Lane(cell.Lane{Tenant: tenant, Class: c})
			if l == nil || l.Mode != cell.ModeOpen {
				continue
			}
			if other, twice := open[c]; twice {
				w.t.Fatalf("%v is open in %s and in %s", c, other, id)
			}
			open[c] = id
		}
	}
}

// settle stops the faults and completes the migration.
func (w *simulation) settle() {
	w.t.Helper()
	w.faults = false
	for _, n := range w.cells {
		n.down = 0
	}
	for i := range 20_000 {
		w.now = w.now.Add(50 * time.Millisecond)
		w.deliver()
		w.sendPolicy()
		w.drivers[0].asleep = 0
		w.drivers[0].step()
		w.grant()
		w.report()
		w.check()
		m, ok := w.control.View().MigrationOf(tenant)
		if !ok || m.Done() && len(w.late) == 0 {
			return
		}
		if m.Held != "" && i%100 == 99 {
			w.operate()
		}
	}
	m, _ := w.control.View().MigrationOf(tenant)
	w.t.Fatalf("the migration is stuck: %v, held %q, lanes %+v\nnext: %+v\nseen: %+v",
		m.State, m.Held, m.Lanes,
		migrate.Next(m.Record, w.drivers[0].observed, w.now, config()), w.drivers[0].observed)
}

// checkFinalState checks the final state: each accepted job exists exactly once, in the cell that
// owns its lane.
func (w *simulation) checkFinalState() {
	w.t.Helper()
	homes := w.control.View().Homes(tenant)
	for k, id := range w.acked {
		home := homes[k.class.Index()]
		j := w.cells[home.Cell].state.JobOf(tenant, id)
		if j == nil {
			w.t.Fatalf("job %v of key %v was accepted and is not at %s", id, k, home.Cell)
		}
	}
	for _, id := range w.names {
		st := w.cells[id].state
		if err := st.Check(); err != nil {
			w.t.Fatalf("cell %s: %v", id, err)
		}
		for j := range st.Jobs {
			if home := homes[j.Lane.ID.Class.Index()]; home.Cell != id {
				w.t.Fatalf("cell %s still has job %v of %v, whose home is %s",
					id, j.ID, j.Lane.ID, home.Cell)
			}
		}
		// While the classes are in two cells both refill, so the sum may exceed the maximum until
		// the scheduler caps it. It must not double.
		if t := st.Tenant(tenant); t != nil && t.Account.Credit > creditMax+creditMax/10 {
			w.t.Fatalf("cell %s gives the tenant credit of %d, of at most %d",
				id, t.Account.Credit, creditMax)
		}
	}
	for _, c := range cell.Classes() {
		home := homes[c.Index()]
		l := w.cells[home.Cell].state.Lane(cell.Lane{Tenant: tenant, Class: c})
		if l == nil || l.Mode != cell.ModeOpen {
			w.t.Fatalf("%v is not open in its home cell %s: %+v", c, home.Cell, l)
		}
	}
}

// run simulates one seed: a tenant migrates under load while participants fail.
func run(t *testing.T, seed uint64) (ends map[string]int) {
	t.Helper()
	w := newSimulation(t, seed)
	w.refresh(&w.gates[0])
	w.refresh(&w.gates[1])
	for range 100 {
		w.submit()
		w.grant()
	}
	ends = map[string]int{}
	const movesMax, steps = 3, 900
	for range movesMax {
		w.start()
		w.faults = true
		for range steps {
			w.now = w.now.Add(time.Duration(w.r.IntN(60)) * time.Millisecond)
			w.event()
			w.drivers[w.r.IntN(2)].step()
			w.check()
			if m, _ := w.control.View().MigrationOf(tenant); m.Done() {
				break
			}
		}
		w.settle()
		w.checkFinalState()
		m, _ := w.control.View().MigrationOf(tenant)
		ends[m.State.String()]++
	}
	ends["compared"] = w.compared
	return ends
}

// event is an external event during the migration.
func (w *simulation) event() {
	switch w.r.IntN(40) {
	case 0:
		w.restart(w.names[w.r.IntN(2)])
	case 1:
		n := w.cells[w.names[w.r.IntN(2)]]
		n.down = w.now.Add(time.Duration(w.r.IntN(3000)) * time.Millisecond)
	case 2:
		w.restartControl()
	case 3:
		if w.one(6) {
			w.operate()
		}
	case 4, 5:
		w.refresh(&w.gates[w.r.IntN(2)])
	case 6, 7, 8:
		w.deliver()
	case 9:
		w.sendPolicy()
	case 10, 11, 12, 13, 14, 15:
		w.grant()
	case 16, 17, 18, 19, 20, 21:
		w.report()
	default:
		w.submit()
	}
}

// seedsEnv sets the number of runs. Use 1,000 for a thorough check.
const seedsEnv = "FAIRLEAD_SIM_SEEDS"

// The runs have lost, late and duplicate messages, crashes of every participant, two concurrent
// drivers, conflicting operator commands and stale gateways.
func TestMigrations(t *testing.T) {
	seeds := uint64(80)
	if text := os.Getenv(seedsEnv); text != "" {
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			t.Fatalf("%s is %q, not a number", seedsEnv, text)
		}
		seeds = n
	} else if !testenv.Full() {
		seeds = 8
	}
	var mu sync.Mutex
	ends := map[string]int{}
	t.Run("seed", func(t *testing.T) {
		for seed := range seeds {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				of := run(t, seed)
				mu.Lock()
				defer mu.Unlock()
				for state, n := range of {
					ends[state] += n
				}
			})
		}
	})
	t.Logf("ended: %v", ends)
	for _, state := range []string{"released", "aborted", "rolled_back", "compared"} {
		if ends[state] == 0 {
			t.Errorf("nothing was %s: %v", state, ends)
		}
	}
}
