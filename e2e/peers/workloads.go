package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	callers      = 64
	workerSlots  = 64
	quietTenants = 19
	probeEvery   = 5 * time.Millisecond
)

// figures holds the results of one measurement, in seconds, bytes or jobs per second.
type figures map[string]float64

type measurement func(context.Context, options, queue) (figures, error)

type workload struct {
	name    string
	run     measurement
	systems []string
	once    bool // it is slow and compared with no peer

	payloadBytes int           // replaces -payload
	remote       bool          // Fairlead's clients compress, as they do beyond loopback
	syncDelay    time.Duration // added to each of the servers' syncs
	network      network
}

func workloads() []workload {
	clusters := func() []string { return []string{sysCluster, sysNATSCluster, sysNATSSecure} }
	zones := network{servers: 2 * time.Millisecond}
	far := network{servers: zones.servers, clients: 40 * time.Millisecond}
	remote := network{clients: far.clients}
	return []workload{
		{name: "submit", run: submissions(callers, 1), systems: []string{
			sysEcho, sysCalls, sysClients, sysTenants, sysFairlead, sysBeanstalkd, sysRiver,
		}},
		{name: "batch", run: submissions(16, 100), systems: []string{sysFairlead, sysRiver}},
		{name: "drain", run: drain, systems: []string{sysRiver, sysFairlead, sysNATSNoSync}},
		{name: "steady", run: steady, systems: []string{sysFairlead, sysBeanstalkd}},
		{name: "start", run: starts, systems: []string{sysNATS, sysFairlead, sysBeanstalkd}},
		{name: "flood", run: flood, systems: []string{sysFairlead, sysRiver}},
		{name: "cluster-submit", run: clusterSubmissions, systems: clusters()},
		{name: "cluster-run", run: clusterRuns, systems: clusters()},
		{name: "cluster-light", run: lightTenant, systems: []string{sysCluster}},
		{name: "cluster-4k", run: clusterRates, systems: clusters(), payloadBytes: 4 << 10},
		{name: "cluster-16k", run: clusterRates, systems: clusters(), payloadBytes: 16 << 10},
		{
			name: "cluster-remote", run: clusterRates, systems: clusters(),
			payloadBytes: 16 << 10, remote: true,
		},
		{
			name: "cluster-slow-sync", run: clusterRates, systems: clusters(),
			payloadBytes: 4 << 10, syncDelay: 2 * time.Millisecond,
		},
		{
			name: "cluster-light-16k", run: lightTenant, systems: []string{sysCluster},
			payloadBytes: 16 << 10,
		},
		{name: "cluster-light-2ms", run: lightTenant, systems: []string{sysCluster}, network: zones},
		{
			name: "cluster-light-sync-5ms", run: lightTenant, systems: []string{sysCluster, sysUnpaced},
			payloadBytes: 16 << 10, syncDelay: 5 * time.Millisecond,
		},
		{
			name: "cluster-light-sync-15ms", run: lightTenant, systems: []string{sysCluster, sysUnpaced},
			payloadBytes: 16 << 10, syncDelay: 15 * time.Millisecond,
		},
		{name: "cluster-2ms", run: clusterRates, systems: clusters(), network: zones},
		{
			name: "cluster-2ms-4k", run: clusterRates, systems: clusters(),
			payloadBytes: 4 << 10, network: zones,
		},
		{
			name: "cluster-2ms-16k", run: clusterRates, systems: clusters(),
			payloadBytes: 16 << 10, network: zones,
		},
		{name: "cluster-40ms", run: clusterRates, systems: clusters(), network: far},
		{
			name: "cluster-neighbor", run: besideNeighbor, systems: []string{sysCluster},
			network: zones,
		},
		{name: "bulk", run: submitBulkFile, systems: []string{sysCluster}},
		{name: "bulk-40ms", run: submitBulkFile, systems: []string{sysCluster}, network: remote},
		{name: "python", run: drainBy("python3", "-B", drivers+"drain.py"), systems: []string{sysFairlead}},
		{name: "typescript", run: drainBy("node", drivers+"drain.mjs"), systems: []string{sysFairlead}},
		{name: "growth", run: growth, systems: []string{sysCluster, sysCells, sysCrowd}},
		{name: "waiting", run: waitingJobs, systems: []string{sysFairlead}, once: true},
		{name: "idle", run: idleTenants, systems: []string{sysFairlead}, once: true},
	}
}

func workloadNames() (names []string) {
	for _, w := range workloads() {
		names = append(names, w.name)
	}
	return names
}

// submissions measures n callers that submit size jobs at a time, with no worker.
func submissions(n, size int) measurement {
	return func(ctx context.Context, o options, q queue) (figures, error) {
		return load{callers: n, tenants: 1}.submit(ctx, o, q, size)
	}
}

// steady measures jobs that run while one tenant submits them.
func steady(ctx context.Context, o options, q queue) (figures, error) {
	settle(q)
	return load{callers: callers, tenants: 1}.run(ctx, o, q)
}

// settle waits out a cell's first second, in which one class cannot borrow the other's slots.
func settle(q queue) {
	if f, ok := q.(*fairlead); ok {
		time.Sleep(time.Until(f.ready.Add(time.Second)))
	}
}

// drain measures one worker on a backlog, from its start to the last handler.
func drain(ctx context.Context, o options, q queue) (figures, error) {
	if err := fill(ctx, o, q, o.backlog); err != nil {
		return nil, err
	}
	settle(q)
	var handled atomic.Int64
	done, began := make(chan struct{}), time.Now()
	ctx, stop := startWorker(ctx, q, workerSlots, func([]byte) {
		if handled.Add(1) == int64(o.backlog) {
			close(done)
		}
	})
	defer stop()
	select {
	case <-done:
		return figures{"rate": float64(o.backlog) / time.Since(began).Seconds()}, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// starts measures the time from submission to handler on an idle worker.
func starts(ctx context.Context, o options, q queue) (figures, error) {
	p := newProbe(2 * o.time)
	ctx, stop := startWorker(ctx, q, workerSlots, p.handle)
	defer stop()
	if _, err := p.run(ctx, o, q, quietTenants*probeEvery); err != nil { // opens the connections
		return nil, err
	}
	return p.run(ctx, o, q, 2*o.time)
}

// flood measures the same on a small worker that one tenant's backlog keeps busy.
func flood(ctx context.Context, o options, q queue) (figures, error) {
	const slots, warmUp = 8, time.Second
	length := warmUp + 2*o.time
	backlog := 4 * slots * int(length/max(o.jobTime, time.Millisecond/2))
	if err := fill(ctx, o, q, backlog); err != nil {
		return nil, err
	}
	var busy, handled atomic.Int64
	p := newProbe(length)
	ctx, stop := startWorker(ctx, q, slots, func(payload []byte) {
		p.handle(payload)
		began := time.Now()
		time.Sleep(o.jobTime)
		handled.Add(1)
		busy.Add(int64(time.Since(began)))
	})
	defer stop()
	if _, err := p.run(ctx, o, q, warmUp); err != nil {
		return nil, err
	}
	began, before := time.Now(), busy.Load()
	got, err := p.run(ctx, o, q, 2*o.time)
	if err != nil {
		return nil, err
	}
	if handled.Load() >= int64(backlog) {
		return nil, errors.New("the flood ran out before the measurement ended: raise -job-time")
	}
	got["busy"] = float64(busy.Load()-before) / float64(slots*time.Since(began))
	return got, nil
}
