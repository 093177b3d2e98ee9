package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	sdk "github.com/fairlead/fairlead/dataplane/client"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// layout is the shape of a cluster and its fleet.
type layout struct {
	cells, gateways int
	// spray sends each call of a worker to the next gateway. Otherwise a worker stays with one.
	spray bool
	fleet []workerSpec
	seed  uint64
	// batchShares gives each cell a policy of its own; see [scenario].
	batchShares []int64
	exempt      string // see [scenario]

	roundTrip  time.Duration // is added to each call of a worker
	hostLabels bool          // each worker has a label of its own
	groups     int32         // of shuffle sharding, with two in each shard
}

// inOneCell returns the layout to compare with. Its policy is the mean of the cells' policies.
func (l layout) inOneCell() layout {
	if l.batchShares != nil {
		var sum int64
		for _, share := range l.batchShares {
			sum += share
		}
		l.batchShares = []int64{sum / int64(l.cells)}
	}
	l.cells = 1
	return l
}

// cellsRig deals tenants out to any number of cells.
type cellsRig struct {
	*isolationRig
	layout layout

	reruns, crashes atomic.Int64
	frozen          atomic.Bool // see balancer
	staysDead       atomic.Bool // workers are not replaced

	kills []context.CancelFunc // see killWorkers; isolationRig.mu guards it
}

// killerTenant's jobs kill their workers, which restart after restartDelay.
const (
	killerTenant = "killer0"
	restartDelay = 5 * time.Second
)

func runCells(t *testing.T, l layout, scene func(*cellsRig)) {
	t.Helper()
	s := scenario{
		seed: l.seed, plain: true, empty: true, defaults: true,
		pooledCells: l.cells, batchShares: l.batchShares, exempt: l.exempt,
	}
	synctest.Test(t, func(t *testing.T) {
		w := runInstalled(t.Context(), s, func(o operator) {
			r := &cellsRig{layout: l, isolationRig: &isolationRig{
				fleetTest: &fleetTest{T: t, operator: operator{o.quietly()}}, fleet: l.fleet,
				a: s.cellNames()[0], rand: rand.New(rand.NewPCG(l.seed, 0)),
			}}
			r.startFleet()
			scene(r)
		})
		if v := w.violation.Load(); v != nil {
			t.Errorf("%s: %s", v.invariant, v.detail)
		}
	})
}

// workerGateway names the gateways of the workers. Producers use another, which never fails.
func workerGateway(n int) string { return fmt.Sprint(gatewayName, n) }

func (r *cellsRig) startFleet() {
	for n := range max(1, r.layout.gateways) {
		r.addNode(wire.RoleGateway, workerGateway(n), bootGateway)
		r.nodes[workerGateway(n)].start()
	}
	if r.layout.groups > 0 {
		r.shard(r.layout.groups, shardSize)
	}
	pause(r.alive, 3*time.Second)

	for _, spec := range r.fleet {
		r.slots += float64(spec.slots)
		r.hire(spec)
	}
	pause(r.alive, 2*time.Second)
	r.began = time.Now()
}

// in returns the n-th cell, counting round.
func (r *cellsRig) in(n int) string { return r.cellNames()[n%r.layout.cells] }

// spread creates n tenants, each in the cell after that of the one before.
func (r *cellsRig) spread(name string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, r.tenants(r.withSameShard(fmt.Sprint(name, i, "-"), r.in(i)), r.in(i), 1)...)
	}
	return ids
}

// shardSize is the number of worker groups in a tenant's shuffle shard.
const shardSize = 2

// withSameShard extends a name, so that its first tenant gets the same shuffle shard in any cell.
// Each cell deals its own shards, and tenants would otherwise meet on other workers in each layout.
func (r *cellsRig) withSameShard(name, in string) string {
	groups := int(r.layout.groups)
	if groups == 0 {
		return name
	}

	want := placement.Deal(name, groups, shardSize)
	for n := 0; ; n++ {
		longer := fmt.Sprint(name, n, "-")
		seed := placement.HandSeed(cell.TenantID(longer+"0"), cell.ID(in))
		if placement.Deal(seed, groups, shardSize) == want {
			return longer
		}
	}
}

// backlog floods the n-th cell with a new tenant, whose name is also its group's.
func (r *cellsRig) backlog(name string, n int, options ...func(*pb.CreateTenantRequest)) {
	r.flood(name, r.tenants(name, r.in(n), 1, options...), longJobs(10, 30), 200)
}

// busy returns the percentage of the slots that have run jobs since the given time.
func (r *cellsRig) busy(since float64) (percent float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, j := range r.jobs {
		percent += max(0, min(r.now(), j.started+j.run)-max(since, j.started))
	}
	return 100 * percent / (r.now() - since) / r.slots
}

// balancer is a load balancer in front of the gateways, as one worker sees it.
type balancer struct {
	transport
	layout layout
	next   atomic.Int64
	frozen *atomic.Bool // while it is set, calls hang
}

func (b *balancer) RoundTrip(req *http.Request) (*http.Response, error) {
	for b.frozen.Load() {
		if !pause(req.Context(), time.Second) {
			return nil, errUnreachable
		}
	}

	if b.layout.spray {
		b.next.Add(1)
	}
	req = req.Clone(req.Context())
	req.URL.Host = workerGateway(int(b.next.Load()) % max(1, b.layout.gateways))
	if b.layout.roundTrip > 0 {
		pause(req.Context(), b.layout.roundTrip/2)
		defer pause(req.Context(), b.layout.roundTrip/2)
	}
	return b.transport.RoundTrip(req)
}

// killWorkers kills the n oldest workers that it has not killed before.
func (r *cellsRig) killWorkers(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n = min(n, len(r.kills))
	for _, kill := range r.kills[:n] {
		kill()
	}
	r.kills = r.kills[n:]
}

// hire starts a worker, and replaces it whenever it dies.
func (r *cellsRig) hire(spec workerSpec) {
	alive, kill := context.WithCancel(r.alive)
	running, drain := context.WithCancel(alive)
	r.mu.Lock()
	number := len(r.stops)
	r.stops = append(r.stops, drain)
	r.kills = append(r.kills, kill)
	r.mu.Unlock()

	w := r.newWorker(alive, number, spec, r.handlerWith(kill), 2*time.Minute)
	r.tasks.Go(func() {
		if err := w.Run(running); running.Err() == nil {
			r.fail("no worker stops", "%v", err)
		}
	})
	r.tasks.Go(func() {
		defer kill()
		<-alive.Done()
		if !r.staysDead.Load() && pause(r.alive, restartDelay) {
			r.crashes.Add(1)
			if *verbose {
				r.Logf("worker %d died at %.0f s", number, r.now()-restartDelay.Seconds())
			}
			r.hire(spec)
		}
	})
}

// newWorker returns a worker whose connections break when alive ends.
func (r *cellsRig) newWorker(
	alive context.Context, number int, spec workerSpec, handle sdkworker.HandlerFunc,
	drainTimeout time.Duration,
) *sdkworker.Worker {
	if spec.operations == nil {
		spec.operations = []string{"notify", "export"}
	}
	registry := sdkworker.NewRegistry()
	for _, op := range spec.operations {
		must(0, registry.Add(op, handle))
	}

	gateways := &balancer{
		net: r.net, alive: alive, layout: r.layout, frozen: &r.frozen,
	}
	gateways.next.Store(int64(number))
	cfg := sdkworker.Config{
		Client: r.connection(r.keys.worker), Slots: spec.slots, Logger: r.logger("worker"),
		Name: fmt.Sprint("worker-", number), DrainTimeout: drainTimeout,
		TimeoutGrace: spec.timeoutGrace,
	}
	cfg.Client.PlainCalls, cfg.Client.HTTPClient.Transport = true, gateways
	if spec.pinned {
		cfg.Client.Cell = r.in(spec.cell)
	}
	if r.layout.hostLabels {
		cfg.Labels = []string{"host=" + cfg.Name}
	}
	return must(sdkworker.New(cfg, registry))
}

func (r *cellsRig) handlerWith(kill func()) sdkworker.HandlerFunc {
	return func(ctx context.Context, task *sdkworker.Task) (sdk.Payload, error) {
		if task.Tenant == killerTenant {
			pause(r.alive, 300*time.Millisecond)
			kill()
		} else if r.hasStarted(task) {
			r.reruns.Add(1)
		}
		return r.handle(ctx, task)
	}
}
