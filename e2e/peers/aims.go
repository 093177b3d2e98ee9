package main

import (
	"fmt"
	"strings"
	"time"
)

// The sizes that the targets are set for. A smaller run is not judged.
const (
	aimWaiting = 1_000_000
	aimTenants = 100_000
	aimJobTime = 5 * time.Millisecond
)

// clusterRows returns the rows for a gateway in front of a cell of three replicas.
func clusterRows() []row {
	var table []row
	rate, ms, cpu := unit{1, "%.0f/s"}, unit{1e3, "%.2f ms"}, unit{1e6, "%.0f µs"}
	add := func(name, workload, figure, peerFigure string, u unit, a aim) {
		table = append(table, row{
			name: "cluster: " + name, of: key{workload, figure, sysCluster}, unit: u, aim: a,
			against: []key{{workload, peerFigure, sysNATSCluster}},
		})
	}
	compare := func(name, workload, figure, peerFigure string, u unit, a aim) {
		add(name, workload, figure, peerFigure, u, a)
		table = append(table, row{
			name: "cluster:   the same", of: key{workload, figure, sysCluster}, unit: u,
			against: []key{{workload, peerFigure, sysNATSSecure}},
		})
	}
	throughput := func(verb, workload, shape, peerShape string, a aim) {
		compare(verb+", "+shape, workload, shape+" rate", peerShape+" rate", rate, a)
		add("  server CPU per job", workload, shape+" cpu", peerShape+" cpu", cpu, aim{})
	}
	throughput("submit", "cluster-submit", shapeAlone, shapeAlone, ratioAtLeast(1.6))
	throughput("submit", "cluster-submit", shapeBeside, shapeAlone, ratioAtLeast(0.85))
	throughput("submit", "cluster-submit", shapeTenants, shapeAlone, ratioAtLeast(1))
	throughput("submit", "cluster-submit", shapeClients, shapeClients, ratioAtLeast(0.9))
	throughput("submit", "cluster-submit", shapeJSON, shapeClients, ratioAtLeast(1))
	throughput("submit", "cluster-submit", shapeCallers, shapeCallers, aim{})
	run := func(variant, workload string, beside, tenants aim) {
		throughput("submit and run"+variant, workload, shapeBeside, shapeBeside, beside)
		throughput("submit and run"+variant, workload, shapeTenants, shapeBeside, tenants)
	}
	run("", "cluster-run", ratioAtLeast(1), ratioAtLeast(1.2))
	run(", 4 KiB", "cluster-4k", ratioAtLeast(1.2), ratioAtLeast(1.16))
	run(", 16 KiB", "cluster-16k", ratioAtLeast(1.1), ratioAtLeast(1.16))
	run(", 16 KiB, compressed", "cluster-remote", aim{}, aim{})
	run(", 4 KiB, slow syncs", "cluster-slow-sync", aim{}, aim{})
	run(", 2 ms", "cluster-2ms", ratioAtLeast(1), ratioAtLeast(1))
	run(", 2 ms, 4 KiB", "cluster-2ms-4k", ratioAtLeast(1), ratioAtLeast(1))
	run(", 2 ms, 16 KiB", "cluster-2ms-16k", ratioAtLeast(1), ratioAtLeast(1))
	run(", clients at 40 ms", "cluster-40ms", aim{}, aim{})
	for _, kind := range []string{"large", "batches"} {
		of := func(shape string) key {
			return key{"cluster-neighbor", shape + " " + kind + " rate", sysCluster}
		}
		table = append(table, row{
			name: "cluster: submit, 2 ms, " + kind + ", beside a neighbor against alone", unit: rate,
			of: of(shapeBeside), against: []key{of(shapeAlone)}, aim: ratioAtLeast(0.8),
		})
		add("  the neighbor's latency", "cluster-neighbor", shapeBeside+" "+kind+" neighbor", "", ms, aim{})
	}
	table = append(table, row{
		name: "cluster: bulk file of 31 MiB at 40 ms against no delay", unit: unit{1, "%.2f s"},
		of: key{"bulk-40ms", "time", sysCluster}, against: []key{{"bulk", "time", sysCluster}},
		aim: ratioAtMost(1.25),
	})
	compare("submit to start, p50", "cluster-run", "p50", "p50", ms, ratioAtMost(1))
	compare("submit to start, p99", "cluster-run", "p99", "p99", ms, ratioAtMost(1))
	light := func(variant, workload string) {
		add("light tenant's added p50"+variant, workload, "added p50", "", ms, atMost(2.5e-3))
		add("light tenant's added p99"+variant, workload, "added p99", "", ms, atMost(10e-3))
		add("  the busy tenant meanwhile", workload, "rate", "", rate, aim{})
	}
	light("", "cluster-light")
	light(" beside 16 KiB", "cluster-light-16k")
	light(" at 2 ms", "cluster-light-2ms")
	for _, syncMs := range []string{"5", "15"} {
		table = append(table, slowDiskRows(syncMs)...)
	}
	for _, system := range []string{sysCells, sysCrowd} {
		table = append(table, row{
			name: "growth: CPU per job, " + strings.TrimPrefix(system, sysFairlead+", "), unit: cpu,
			of: key{"growth", "cpu", system}, against: []key{{"growth", "cpu", sysCluster}},
			aim: ratioAtMost(1.2),
		})
	}
	return table
}

// slowDiskRows compares a cluster on slow disks with one that never pauses its busy tenant.
func slowDiskRows(syncMs string) []row {
	compare := func(name, figure string, u unit, a aim) row {
		workload := "cluster-light-sync-" + syncMs + "ms"
		return row{
			name: name, unit: u, aim: a,
			of: key{workload, figure, sysCluster}, against: []key{{workload, figure, sysUnpaced}},
		}
	}
	return []row{
		compare("cluster: submit 16 KiB beside a light tenant, syncs of "+syncMs+" ms", "rate",
			unit{1, "%.0f/s"}, ratioAtLeast(0.5)),
		compare("  the light tenant's added p50", "added p50", unit{1e3, "%.2f ms"}, aim{}),
	}
}

// rows returns the table: what is compared with what, and the project's aim for it.
func rows(o options) []row {
	ours := func(workload, figure string) key { return key{workload, figure, sysFairlead} }
	compare := func(name string, of key, u unit, a aim, peers ...string) row {
		r := row{name: name, of: of, unit: u, aim: a}
		for _, peer := range peers {
			r.against = append(r.against, key{of.workload, of.figure, peer})
		}
		return r
	}
	var (
		rate, ms, seconds = unit{1, "%.0f/s"}, unit{1e3, "%.2f ms"}, unit{1, "%.1f s"}
		percent           = unit{100, "%.1f %%"}
		bytes, megabytes  = unit{1, "%.0f B"}, unit{1e-6, "%.0f MB"}

		plain, many = key{"submit", "rate", sysCalls}, key{"submit", "rate", sysTenants}
		apart       = key{"submit", "rate", sysClients}
		quickest    = []string{sysBeanstalkd, sysNATS}
		drained     = fmt.Sprintf("%d no-op jobs, one worker", o.backlog)
		waiting     = fmt.Sprintf("%d waiting: ", o.waiting)
		idle        = fmt.Sprintf("%d idle tenants: ", o.tenants)
	)
	table := []row{
		compare("submit, one call each", plain, rate, ratioAtLeast(0.8), sysEcho),
		compare("submit, one call each", plain, rate, aim{}, sysBeanstalkd),
		compare("submit, one call each", plain, rate, aim{}, sysRiver),
		compare("SDK, one tenant", ours("submit", "rate"), rate, aim{}),
		compare("SDK, 64 tenants against one", many, rate, ratioAtLeast(0.8), sysFairlead),
		compare("the same with a client and key each", apart, rate, aim{}, sysFairlead),
		compare("batches of 100", ours("batch", "rate"), rate, ratioAtLeast(4), sysRiver),
		compare(drained, ours("drain", "rate"), rate, ratioAtLeast(5), sysRiver),
		compare(drained, ours("drain", "rate"), rate, ratioAtLeast(0.7), sysNATSNoSync),
		compare(drained+" in Python", ours("python", "rate"), rate, aim{}),
		compare(drained+" in TypeScript", ours("typescript", "rate"), rate, aim{}),
		compare("submitted and run", ours("steady", "rate"), rate, ratioAtLeast(10), sysBeanstalkd),
		compare("submit to start, p50", ours("start", "p50"), ms, ratioAtMost(1.1), quickest...),
		compare("submit to start, p99", ours("start", "p99"), ms, ratioAtMost(1.1), quickest...),
		compare("flood: quiet tenants' p95", ours("flood", "p95"), ms, atMost(5e-3), sysRiver),
		compare("flood: quiet tenants' max", ours("flood", "max"), ms, atMost(15e-3), sysRiver),
		compare("flood: slots busy", ours("flood", "busy"), percent, atLeast(0.92), sysRiver),
		compare(waiting+"memory a job", ours("waiting", "memory"), bytes, atMost(800)),
		compare(waiting+"disk a job", ours("waiting", "disk"), bytes, atMost(400)),
		compare(waiting+"the same at rest", ours("waiting", "disk at rest"), bytes, atMost(400)),
		compare(waiting+"restart", ours("waiting", "restart"), seconds, atMost(2)),
		compare(waiting+"the same at rest", ours("waiting", "restart at rest"), seconds, atMost(2)),
		{
			name: fmt.Sprintf("%sstart p99 against %d", waiting, o.waiting/100), unit: ms,
			of: ours("waiting", "p99"), against: []key{ours("waiting", "p99 of few")},
			aim: ratioAtMost(1.1),
		},
		compare(idle+"memory", ours("idle", "memory"), megabytes, atMost(250e6)),
		compare(idle+"the same at rest", ours("idle", "at rest"), megabytes, atMost(250e6)),
		compare(idle+"after a restart", ours("idle", "restarted"), megabytes, atMost(250e6)),
		compare(idle+"restart", ours("idle", "restart"), seconds, atMost(2)),
	}
	small := map[string]bool{
		"waiting": o.waiting < aimWaiting, "idle": o.tenants < aimTenants,
		"flood": o.jobTime < aimJobTime,
	}
	for i, r := range table {
		if small[r.of.workload] {
			table[i].aim = aim{}
		}
	}
	return append(clusterRows(), table...)
}
