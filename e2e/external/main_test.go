// Package external tests Fairlead with other programs: the outbox relay with PostgreSQL, and the
// cluster of docker-compose.yml with Docker. A test is skipped if its program is missing.
//
// FAIRLEAD_KILL_LOOPS sets how often each side of the outbox is killed.
package external

import (
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

func TestMain(m *testing.M) {
	harness.SetParallel(4)
	os.Exit(harness.Main(m, nil))
}
