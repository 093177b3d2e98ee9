// Package server tests one real server under load: bulk operations that outlive their command, a
// tenant that fills the cell, and the waits of quiet tenants beside a noisy neighbour. It also runs
// the guides' commands as the user of the systemd unit, which needs root.
//
// A job's wait runs from just before Submit to the start of its handler in a worker process. The
// tests use wide bounds, which hold on a busy machine. The benchmarks need an idle one:
//
//	go test -run '^$' -bench 'Neighbour|Worst' ./e2e/server
//
// FAIRLEAD_BULK_JOBS sets how many jobs the bulk benchmark cancels. The default is 50,000.
package server

import (
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Main(m, map[string]harness.Role{
		workerRole: runWorkerRole, quietWorkerRole: runQuietWorkerRole, noiseRole: runNoiseRole,
	}))
}
