package world

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/fairlead/fairlead/dataplane/client"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// fleetTest runs floating workers of the Go SDK against a cluster without faults. Each cell has one
// tenant.
type fleetTest struct {
	*testing.T
	operator
	workers  []*sdkworker.Worker
	finished sync.Map // from cell to *atomic.Int64
	repeats  atomic.Int64
	released bool // new workers serve one cell at a time; see unshared
}

const fleetSlots = 4

func tenantIn(name string) string { return tenantIDs[slices.Index(cellNames, name)] }

func runFleetTest(t *testing.T, test func(*fleetTest)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := runInstalled(t.Context(), scenario{plain: true, empty: true}, func(o operator) {
			for _, name := range cellNames {
				o.mustCall(&pb.CreateTenantRequest{
					Id: tenantIn(name), Placement: &pb.PlacementRules{Cell: name},
				})
			}
			pause(o.alive, time.Second)
			test(&fleetTest{T: t, operator: operator{o.quietly()}})
		})
		if v := w.violation.Load(); v != nil {
			t.Errorf("%s: %s", v.invariant, v.detail)
		}
	})
}

func (f *fleetTest) connection(key string) sdk.Config {
	var via http.RoundTripper = transport{net: f.net, alive: f.alive}
	if f.released {
		via = unshared{via}
	}
	return sdk.Config{
		Addr: "https://" + gatewayName, Token: sdk.Token(key), HTTPClient: &http.Client{Transport: via},
	}
}

// start starts a floating worker. A job's label time is its run time.
func (f *fleetTest) start() *sdkworker.Worker {
	registry := sdkworker.NewRegistry()
	err := registry.Add(plainOperation,
		func(ctx context.Context, task *sdkworker.Task) (sdk.Payload, error) {
			pause(ctx, must(time.ParseDuration(task.Labels["time"])))
			if ctx.Err() != nil && f.alive.Err() == nil {
				f.repeats.Add(1)
			}
			f.count(task.Labels["cell"]).Add(1)
			return sdk.Payload{}, nil
		})
	if err != nil {
		f.Fatal(err)
	}
	w := must(sdkworker.New(sdkworker.Config{
		Client: f.connection(f.keys.worker), Slots: fleetSlots, Logger: f.logger("worker"),
		Name: fmt.Sprint("worker-", len(f.workers)), DrainTimeout: -1,
	}, registry))
	f.workers = append(f.workers, w)
	f.tasks.Go(func() {
		if err := w.Run(f.alive); f.alive.Err() == nil {
			f.fail("no worker stops", "%v", err)
		}
	})
	return w
}

func (f *fleetTest) count(name string) *atomic.Int64 {
	stored, _ := f.finished.LoadOrStore(name, &atomic.Int64{})
	n, _ := stored.(*atomic.Int64)
	return n
}

func (f *fleetTest) submit(name string, jobs int, runTime time.Duration) {
	req := &pb.SubmitBatchRequest{}
	for range jobs {
		req.Jobs = append(req.Jobs, &pb.JobSpec{
			Operation: plainOperation,
			Labels:    map[string]string{"time": runTime.String(), "cell": name},
		})
	}
	operator{f.forTenant(tenantIn(name))}.mustCall(req)
}

// busy waits for d and returns the fraction of slots that were busy meanwhile.
func (f *fleetTest) busy(d time.Duration) float64 {
	total := func() (busy time.Duration) {
		for _, w := range f.workers {
			busy += w.Stats().BusyTime
		}
		return busy
	}
	before := total()
	pause(f.alive, d)
	return float64(total()-before) / float64(d) / float64(fleetSlots*len(f.workers))
}

func (f *fleetTest) checkEveryLeaseWasKept() {
	for i, w := range f.workers {
		if st := w.Stats(); st.Refused+st.Lost+st.Cancelled+f.repeats.Load() > 0 {
			f.Errorf("worker %d lost leases: %+v", i, st)
		}
	}
}

func TestFleetFollowsDemand(t *testing.T) {
	skipInSample(t)
	runFleetTest(t, func(f *fleetTest) {
		f.released = true
		for range 24 {
			f.start()
			pause(f.alive, 200*time.Millisecond)
		}
		for _, name := range cellNames[:2] {
			f.submit(name, 500, 15*time.Second)
			pause(f.alive, 50*time.Second)
			busy := f.busy(10 * time.Second)
			t.Logf("with a backlog in %s the fleet is %.0f %% busy", name, 100*busy)
			if busy < 0.85 {
				t.Errorf("the fleet did not follow the backlog: %v",
					must(call[*pb.ListCellsResponse](f.client, &pb.ListCellsRequest{})))
			}
			before := f.count(cellNames[2]).Load()
			f.submit(cellNames[2], 1, 0)
			pause(f.alive, time.Second)
			if f.count(cellNames[2]).Load() == before {
				t.Error("a quiet tenant's job waits")
			}
			for i := 0; f.count(name).Load() < 500 && i < 120; i++ {
				pause(f.alive, time.Second)
			}
		}
		f.checkEveryLeaseWasKept()
	})
}

// A worker that rotates keeps its long job in the first cell, and lends its other slots to the
// next.
func TestMovingWorkerKeepsItsLeases(t *testing.T) {
	runFleetTest(t, func(f *fleetTest) {
		f.released = true
		f.submit(cellNames[0], 1, 70*time.Second)
		f.start()
		pause(f.alive, 5*fleetInterval)
		f.submit(cellNames[1], 6, time.Second)
		pause(f.alive, 3*fleetInterval)
		if a, b := f.count(cellNames[0]).Load(), f.count(cellNames[1]).Load(); a != 0 || b != 6 {
			t.Errorf("the cells have finished %d and %d jobs, want 0 and 6", a, b)
		}
		slots := func(name string) (slots int64) {
			status := must(call[*pb.GetStatusResponse](f.inCell(name).withKey(f.keys.admin),
				&pb.GetStatusRequest{}))
			for _, w := range status.GetWorkers() {
				slots += w.GetSlots()
			}
			return slots
		}
		if a, b := slots(cellNames[0]), slots(cellNames[1]); a != 1 || b != fleetSlots-1 {
			t.Errorf("the cells count %d and %d slots, want 1 and 3", a, b)
		}
		pause(f.alive, time.Minute)
		st, b := f.workers[0].Stats(), slots(cellNames[1])
		if st.Succeeded != 7 || b != fleetSlots {
			t.Errorf("%d jobs succeeded and the new cell has %d slots, want 7 and 4",
				st.Succeeded, b)
		}
		f.checkEveryLeaseWasKept()
	})
}

func TestFleetOutlastsTheControlPlane(t *testing.T) {
	skipInSample(t)
	runFleetTest(t, func(f *fleetTest) {
		f.released = true
		for range cellNames {
			f.start()
		}
		pause(f.alive, 4*fleetInterval)
		f.nodes[controlName].crash()
		for minute := range 10 {
			var added *sdkworker.Worker
			if minute%4 == 1 {
				f.released = minute < 9
				added = f.start()
			}
			for _, name := range cellNames {
				f.submit(name, 12, 10*time.Second)
			}
			pause(f.alive, time.Minute)
			for _, name := range cellNames {
				if got, want := f.count(name).Load(), int64(12*(minute+1)); got != want {
					t.Fatalf("minute %d: %s has finished %d jobs, want %d", minute, name, got, want)
				}
			}
			if added != nil && added.Stats().Succeeded == 0 {
				t.Errorf("minute %d: a new worker got no job", minute)
			}
		}
		f.checkEveryLeaseWasKept()
	})
}

func TestWorkerThatNamesNoCellServesTheOldest(t *testing.T) {
	runFleetTest(t, func(f *fleetTest) {
		f.mustCall(&pb.CreateCellRequest{Name: "a-newer-cell", Replicas: 1})
		f.submit(cellNames[0], 1, 0)
		w := worker{
			client: f.withKey(f.keys.worker), session: "curl", operations: platformOperations,
		}
		if leases, err := w.lease(time.Second); len(leases) != 1 {
			t.Errorf("got %d leases and the error %v", len(leases), err)
		}
	})
}

func TestPlacementAvoidsCellsWithoutWorkers(t *testing.T) {
	runFleetTest(t, func(f *fleetTest) {
		pinnedCell := cellNames[2]
		f.tasks.Go(worker{
			f.inCell(pinnedCell).withKey(f.keys.worker), "pinned", platformOperations, false,
		}.work)
		pause(f.alive, fleetInterval)
		resp := must(call[*pb.CreateTenantResponse](f.client,
			&pb.CreateTenantRequest{Id: tenantIDs[3]}))
		if got := resp.GetTenant().GetCell(); got != pinnedCell {
			t.Errorf("a new tenant went to %s, which has no workers", got)
		}
		cellsWithoutWorkers := func() (n int) {
			for _, x := range must(call[*pb.CheckPlacementResponse](f.client,
				&pb.CheckPlacementRequest{})).GetFindings() {
				if x.GetKind() == "workers" {
					n++
				}
			}
			return n
		}
		if n := cellsWithoutWorkers(); n != 2 {
			t.Errorf("the check reports %d cells without workers, want 2", n)
		}
		f.start()
		pause(f.alive, fleetInterval)
		workers := must(call[*pb.GetCellResponse](f.client,
			&pb.GetCellRequest{Name: pinnedCell})).GetCell().GetWorkers()
		n := cellsWithoutWorkers()
		if n != 0 || workers.GetSlotsPinned() != 1 || workers.GetMeasuredCapacity() < 2 {
			t.Errorf("with a floating worker there are %d findings, and %s has %v",
				n, pinnedCell, workers)
		}
	})
}
