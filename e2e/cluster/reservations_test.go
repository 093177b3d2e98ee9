package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
)

// In these tests, a fan-out's jobs never end. A reserved slot that one of them takes is therefore
// lost for good, and the tests count jobs instead of measuring waits.

func TestFanOutInTwoCellsLeavesAReservedSlot(t *testing.T) {
	simulated.Run(t, testFanOutInTwoCellsLeavesAReservedSlot)
}

func testFanOutInTwoCellsLeavesAReservedSlot(t *testing.T) {
	f := startFanOut(t)
	f.fill()

	f.export("late-0", "late-1")
	f.wantReservedSlots()
}

func TestReservedSlotIsBusyUntilItsCellFreesIt(t *testing.T) {
	simulated.Run(t, testReservedSlotIsBusyUntilItsCellFreesIt)
}

func testReservedSlotIsBusyUntilItsCellFreesIt(t *testing.T) {
	f := startFanOut(t)
	f.fill()

	// The end of the job is a race between the worker's poll and the cell's status. The pause makes
	// the status lose, but is too short for the gateway to give up on the cell.
	f.occupy()
	leader := f.MustLead("cell-a")
	leader.Process.Pause()
	close(f.vacate)
	harness.Pause(t, time.Second)
	leader.Process.Resume()

	f.wantReservedSlots()
}

func TestIdleReservationOutlastsAnOutage(t *testing.T) {
	simulated.Run(t, testIdleReservationOutlastsAnOutage)
}

func testIdleReservationOutlastsAnOutage(t *testing.T) {
	f := startFanOut(t)
	f.fill()

	f.restart("cell-a")
	f.wantReservedSlots()
}

func TestBusyReservationOutlastsAnOutage(t *testing.T) {
	simulated.Run(t, testBusyReservationOutlastsAnOutage)
}

func testBusyReservationOutlastsAnOutage(t *testing.T) {
	f := startFanOut(t)
	f.fill()

	f.occupy()
	time.AfterFunc(4*time.Second, func() { close(f.vacate) }) // during the outage
	f.restart("cell-a")
	f.wantReservedSlots()
}

func TestRestartedFanOutLeavesAReservedSlot(t *testing.T) {
	simulated.Run(t, testRestartedFanOutLeavesAReservedSlot)
}

func testRestartedFanOutLeavesAReservedSlot(t *testing.T) {
	f := startFanOut(t)
	f.fill()

	f.restart("cell-b")
	f.wantReservedSlots()
}

const (
	fanOutSlots, fanOutTenants = 8, 10
	unreservedSlots            = fanOutSlots - 1
)

// fanOut is two cells that share a worker. vip and two late tenants are in cell-a, and the tenants
// that begin the fan-out are in cell-b.
type fanOut struct {
	*harness.Cluster
	t   *testing.T
	vip *client.Client

	exports  atomic.Int64  // started jobs
	occupied atomic.Bool   // see occupy
	vacate   chan struct{} // likewise
}

func startFanOut(t *testing.T) *fanOut {
	placed := map[string]string{"vip": "cell-a", "late-0": "cell-a", "late-1": "cell-a"}
	for i := range fanOutTenants {
		placed[fmt.Sprint("early-", i)] = "cell-b"
	}
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: slices.Sorted(maps.Keys(placed)), Placed: placed,
	})
	f := &fanOut{Cluster: c, t: t, vip: c.Client("vip"), vacate: make(chan struct{})}

	handlers := worker.NewRegistry()
	worker.Handle(handlers, "export", func(ctx context.Context, _ *worker.Job[int]) error {
		f.exports.Add(1)
		<-ctx.Done()
		return ctx.Err()
	})
	worker.Handle(handlers, "occupy", func(ctx context.Context, _ *worker.Job[int]) error {
		f.occupied.Store(true)
		select {
		case <-f.vacate:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	worker.Handle(handlers, "remind", func(context.Context, *worker.Job[int]) error { return nil })
	runWorker(t, worker.Config{Client: c.ClientConfig("worker"), Slots: fanOutSlots}, handlers)

	c.CLI(nil, "tenant", "update", "vip", "--reservation", "1")
	f.settle()
	return f
}

// settle gives the cells and the gateway time to exchange several statuses.
func (f *fanOut) settle() { harness.Pause(f.t, 5*time.Second) }

// fill has the early tenants take every slot that is not reserved.
func (f *fanOut) fill() {
	for i := range fanOutTenants {
		f.export(fmt.Sprint("early-", i))
	}
	harness.Eventually(f.t, time.Minute, "the fan-out fills the worker", func() bool {
		return f.exports.Load() >= unreservedSlots
	})
}

func (f *fanOut) export(tenants ...string) {
	job := client.Job{Operation: "export", Payload: client.JSON(0)}
	for _, tenant := range tenants {
		submitRepeated(f.t, f.Client(tenant), job, 1)
	}
}

// occupy runs a job of vip's until vacate is closed.
func (f *fanOut) occupy() {
	submitRepeated(f.t, f.vip, client.Job{Operation: "occupy", Payload: client.JSON(0)}, 1)
	harness.Eventually(f.t, time.Minute, "vip's job runs", f.occupied.Load)
	f.settle()
}

// restart takes a cell down for long enough that the gateway drops its status.
func (f *fanOut) restart(cellName string) {
	leader := f.MustLead(cellName)
	leader.Process.Kill()
	f.settle()
	leader.Launch()
	leader.Healthy()
}

func (f *fanOut) wantReservedSlots() {
	f.t.Helper()
	f.settle()

	job := client.Job{Operation: "remind", Payload: client.JSON(0), DeadlineAfter: 20 * time.Second}
	awaitSuccesses(f.t, f.vip, submitRepeated(f.t, f.vip, job, 15))
	if got := f.exports.Load(); got != unreservedSlots {
		f.t.Errorf("the fan-out has started %d jobs, want %d", got, unreservedSlots)
	}
}
