package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// The guide gives one operation a rate and a concurrency budget. A cell can use neither share
// without the other.
func TestTwoBudgetsHoldOverCells(t *testing.T) {
	for name, scene := range map[string]budgetPair{
		"a campaign":             {"10/s", "8", 10, []string{"acme"}},
		"a campaign in each":     {"10/s", "8", 10, []string{"acme", "globex"}},
		"fewer units than cells": {"4/s", "1", 2, []string{"acme", "globex"}},
	} {
		t.Run(name, func(t *testing.T) { simulated.Run(t, scene.play) })
	}
}

// budgetPair has mails of 0.5 s. Some tenants have a backlog, and the others send a few.
type budgetPair struct {
	rate, connections string
	allowed           int // in a second
	campaigns         []string
}

func (s budgetPair) play(t *testing.T) {
	const seconds = 40

	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme", "globex", "initech"},
		Placed:  map[string]string{"acme": "cell-a", "globex": "cell-b", "initech": "cell-b"},
	})
	c.CLI(nil, "tenant", "update", "globex", "--weight", "3")
	for id, limit := range map[string]string{"rate": s.rate, "connections": s.connections} {
		c.CLI(nil, "budget", "create", id, "--shared-limit", limit, "--operation", "mail")
	}

	var started, quiet atomic.Int64
	registry := worker.NewRegistry()
	err := registry.Add("mail", func(_ context.Context, task *worker.Task) (client.Payload, error) {
		started.Add(1)
		if task.Tenant == "initech" {
			quiet.Add(1)
		}
		<-time.After(500 * time.Millisecond)
		return client.Payload{}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	work := func() (stop func()) {
		w, err := worker.New(worker.Config{Client: c.ClientConfig("worker"), Slots: 18}, registry)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = w.Run(ctx) }) // a failure shows as missing mails
		return func() { cancel(); running.Wait() }
	}
	send := func(tenant string, n int) {
		jobs := slices.Repeat([]client.Job{{Operation: "mail"}}, n)
		if _, err := c.Client(tenant).SubmitAll(t.Context(), jobs); err != nil {
			t.Fatal(err)
		}
	}

	stop := work()
	for _, tenant := range s.campaigns {
		send(tenant, 2*seconds*s.allowed)
	}
	harness.Eventually(t, time.Minute, "the first mails", func() bool { return started.Load() > 10 })
	stop()
	defer work()()

	started.Store(0)
	began := time.Now()
	for range seconds / 5 {
		send("initech", 1)
		<-time.After(5 * time.Second)
	}

	allowed := int64(time.Since(began).Seconds() * float64(s.allowed))
	t.Logf("%d of %d allowed mails started", started.Load(), allowed)
	if started.Load() < allowed*85/100 || quiet.Load() < seconds/5-1 {
		t.Errorf("too few mails started, %d of them the quiet tenant's", quiet.Load())
	}
}
