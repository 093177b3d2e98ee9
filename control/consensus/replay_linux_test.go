package consensus

import (
	"fmt"
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// bytesRead returns how many bytes the process has read, from the page cache or a disk.
func bytesRead(t *testing.T) (n int64) {
	t.Helper()
	counters, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Skipf("the kernel does not count reads: %v", err)
	}
	if _, err := fmt.Sscanf(string(counters), "rchar: %d", &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// The test is not parallel, because it counts the reads of the whole process.
func TestRestartReadsAtMostThreeTimesTheLog(t *testing.T) {
	const entrySize = 8 << 10
	logBytes := int64(testenv.Size(4<<20, 209<<20))
	cfg := tempConfig(t)
	cfg.SnapshotBytes, cfg.SnapshotPause = 1<<40, 1<<50

	written := &fakeMachine{}
	g := openGroup(t, cfg, written)
	data := make([]byte, entrySize)
	for range logBytes/entrySize - 1 {
		g.Propose(data)
	}
	propose(t, g, data)
	closeGroup(t, g)

	before := bytesRead(t)
	replayed := &fakeMachine{}
	defer closeGroup(t, openGroup(t, cfg, replayed))
	read := bytesRead(t) - before

	t.Logf("read %d bytes for a log of %d", read, logBytes)
	if read > 3*logBytes {
		t.Errorf("the restart read %d bytes, want at most %d", read, 3*logBytes)
	}
	got, _ := replayed.state()
	if want, _ := written.state(); got != want {
		t.Errorf("%d entries were replayed, want %d", got, want)
	}
}
