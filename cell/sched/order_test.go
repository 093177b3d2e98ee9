package sched

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestOperationsTakeTurns(t *testing.T) {
	names, prefixes := []cell.Operation{"p:a", "p:b", "q:c"}, []cell.Operation{"p:*", "q:*"}
	for name, c := range map[string]struct {
		slots      int
		offer      []cell.Operation
		runningMax int64
		budget     string
		first      Item // the options of the jobs of p:a
		want       string
	}{
		"two slots":            {slots: 2, offer: names, want: "abcabcabc"},
		"one unit of a budget": {slots: 8, offer: names, budget: "1", want: "abcabcabc"},
		"a cap of one":         {slots: 2, offer: names, runningMax: 1, want: "aaabbbccc"},
		"one slot":             {slots: 1, offer: names, want: "aaabbbccc"},
		"one slot, prefixes":   {slots: 1, offer: prefixes, want: "acacacbbb"},
		"a higher priority": {
			slots: 2, offer: names, first: Item{Scheduling: cell.Scheduling{Priority: 60}},
			want: "aaabcbcbc",
		},
		"a lower priority": {
			slots: 2, offer: names, first: Item{Scheduling: cell.Scheduling{Priority: -60}},
			want: "bcbcbcaaa",
		},
		"a deadline": {slots: 2, offer: names, first: Item{Deadline: 1 << 62}, want: "aaabcbcbc"},
	} {
		sim := newSimulation(t, nil)
		sim.checkEachStep = true
		sim.addWorker(c.slots, c.offer...)
		policy := reserving("acme", 0)
		policy.RunningMax = c.runningMax
		sim.policy(policy)
		if c.budget != "" {
			sim.setBudget("db", c.budget, parseUnits("p:a", "p:b", "q:c"))
		}

		c.first.Lane, c.first.Operation = laneOf("acme"), "p:a"
		sim.submit(3, c.first, time.Second)
		sim.submit(3, batchJob("acme", "p:b"), time.Second)
		sim.submit(3, batchJob("acme", "q:c"), time.Second)
		sim.runFor(time.Minute)

		var got strings.Builder
		for _, r := range sim.started {
			got.WriteByte(r.Operation[2])
		}
		if got.String() != c.want {
			t.Errorf("%s: the order is %s, want %s", name, &got, c.want)
		}
	}
}

func TestInvoicesDoNotWaitForTheirTenantsImport(t *testing.T) {
	// Queues that no worker runs make the lane use its index.
	for _, others := range []int{0, 2 * headsScanned} {
		sim := newSimulation(t, nil)
		sim.addWorker(8, "import", "invoice")
		sim.weight("globex", cell.WeightDefault)
		sim.submit(600, batchJob("acme", "import"), 5*time.Second)
		for _, op := range numberedOperations(others) {
			sim.submit(1, batchJob("acme", op), time.Second)
		}
		sim.runFor(21 * time.Second)

		for i := range 3 {
			invoice := batchJob("acme", "invoice")
			invoice.Created, invoice.Deadline = sim.now, sim.now.Add(time.Minute)
			if outlook := sim.Query().Outlook(invoice); outlook.Wait > 5*time.Second {
				t.Errorf("an invoice is expected to wait %v", outlook.Wait)
			}
			if place, _ := sim.Query().Place(sim.submit(1, invoice, 3*time.Second)); place.Position > 2 {
				t.Errorf("an invoice is at position %d", place.Position)
			}

			sim.runFor(5 * time.Second)
			if got := sim.startCount("invoice"); got != i+1 {
				t.Errorf("%d of %d invoices have started within 5 s", got, i+1)
			}
		}
		sim.check()
	}
}

func TestEverydayJobsKeepTheirSlotsBesideTheirTenantsFlood(t *testing.T) {
	sameClass := batchJob("acme", "invoice")
	for _, invoice := range []Item{sameClass, asInteractive(sameClass)} {
		sim := newSimulation(t, nil)
		sim.addWorker(32, "import", "invoice", "report")
		for second := range 240 {
			if second == 60 {
				sim.submit(1000, batchJob("acme", "import"), time.Minute)
			}
			sim.submit(1, invoice, 5*time.Second)
			sim.steadily(2, 1)
		}

		for _, r := range sim.started {
			if wait := r.at.Sub(r.Created); r.Operation == "invoice" && wait > time.Second {
				t.Fatalf("an invoice in class %v has waited %v", invoice.Lane.Class, wait)
			}
		}
		sim.wantStarts(map[string]int{"invoice": 240})
	}
}

func TestShortJobsKeepUpBesideAnImportOfManyOperations(t *testing.T) {
	imports := numberedOperations(20)
	sim := newSimulation(t, nil)
	sim.addWorker(8, append(imports, "send")...)
	for _, op := range imports {
		sim.submit(8, batchJob("acme", op), 20*time.Second)
	}

	for range 200 {
		sim.submit(2, batchJob("acme", "send"), time.Second)
		sim.runFor(time.Second)
	}
	if got := sim.startCount("send"); got < 350 {
		t.Errorf("%d of 400 short jobs have started", got)
	}
}

func TestLowerPriorityDoesNotPassAFlood(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(16, "import", "cleanup", "report")
	sim.steadily(3, 30)
	urgent := batchJob("acme", "import")
	urgent.Priority = 3600
	sim.submit(500, urgent, 5*time.Second)

	for range 10 {
		sim.submit(1, batchJob("acme", "cleanup"), 5*time.Second)
		sim.steadily(3, 3)
	}
	sim.wantStarts(map[string]int{"cleanup": 0})
}

// BenchmarkOperationTurns measures a job's cycle for one tenant whose operations fill 2,000 slots.
// The cost must not grow with the number of operations, whether or not their jobs may pass.
func BenchmarkOperationTurns(b *testing.B) {
	for _, options := range []string{"none", "deadlines", "keys"} {
		for _, operations := range []int{1, 5, 50, 500, OperationsMax} {
			b.Run(fmt.Sprintf("options=%s/operations=%d", options, operations), func(b *testing.B) {
				benchmarkOperationTurns(b, options, numberedOperations(operations))
			})
		}
	}
}

func benchmarkOperationTurns(b *testing.B, options string, names []cell.Operation) {
	const slots, backlog = 2000, 20_000
	sim, r := newSimulation(b, nil), rand.New(rand.NewPCG(1, 2))
	ask := sim.ask(sim.addWorker(slots, names...).offer)
	add := func() {
		it := batchJob("acme", names[r.IntN(len(names))])
		switch options {
		case "deadlines":
			it = sim.withDeadline(it, 24*time.Hour)
		case "keys":
			it = withKeys(it, 1, strconv.Itoa(r.IntN(backlog/2)))
		}
		it.Created = sim.now
		delete(sim.names, sim.add(it))
	}

	var running []cell.JobID
	cycle := func() {
		ask.Now = ask.Now.Add(ms)
		if g, ok := sim.Next(ask); ok {
			running = append(running, g.Item.ID)
			add()
		}
		if len(running) > slots*9/10 {
			at := r.IntN(len(running))
			sim.succeed(running[at], 3*time.Second)
			sim.Drop(running[at])
			running[at] = running[len(running)-1]
			running = running[:len(running)-1]
		}
	}

	for range backlog {
		add()
	}
	for range 2 * slots {
		cycle()
	}
	before := sim.seq
	for b.Loop() {
		cycle()
	}
	b.ReportMetric(float64(sim.seq-before)/float64(b.N), "starts/op")
}
