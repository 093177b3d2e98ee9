package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
)

// BenchmarkMigration migrates a tenant under load and reverses the migration. It reports each
// class's pause, the time until the source serves again, and the number of failed calls. -benchtime
// 9x makes 18 switches.
func BenchmarkMigration(b *testing.B) {
	harness.NeedCluster(b)
	c := whaleCluster(b, nil, 1)
	whale := startLoad(b, c, "whale", pool, 9, 2, 2)
	whale.addWorkers(b, c, dedicated, 2)
	m := newMigrator(b, c, "whale")
	var reverses []time.Duration
	for b.Loop() {
		reverses = append(reverses, m.migrateAndReverse(dedicated))
	}
	failed := whale.errs.Load()
	whale.finish(b)
	report(b, "pause-p50-ms", m.pauses, 50)
	report(b, "pause-p99-ms", m.pauses, 99)
	report(b, "reverse-max-ms", reverses, 100)
	b.ReportMetric(float64(failed), "failed-calls")
}

// BenchmarkMigrationOfABacklog migrates a large backlog and reports the effect on a neighbour. Use
// -benchtime 1x.
func BenchmarkMigrationOfABacklog(b *testing.B) {
	harness.NeedCluster(b)
	for b.Loop() {
		m := moveBacklog(b)
		report(b, "pause-max-ms", m.pauses, 100)
		b.ReportMetric(float64(m.jobs)/m.copied.Seconds(), "jobs/s")
		b.ReportMetric(m.slowdown(), "neighbour-p99-times")
	}
}

// report reports a percentile, by nearest rank.
func report(b *testing.B, name string, times []time.Duration, percent int) {
	b.Helper()
	const all, millisecond = 100, 1000
	slices.Sort(times)
	b.ReportMetric(float64(times[(len(times)*percent+all-1)/all-1].Microseconds())/millisecond,
		name)
}
