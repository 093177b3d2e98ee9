package cluster

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/e2e/harness"
)

// drainTimeout limits an agent's graceful shutdown, in which it finishes open calls.
const drainTimeout = 60 * time.Second

// upgrade is a cluster whose agents run the released binary or the current build.
type upgrade struct {
	t *testing.T
	c *harness.Cluster
}

// run runs agents with the given binary. An empty path selects the current build.
func (u *upgrade) run(binary string, names ...string) {
	u.t.Helper()
	for _, name := range names {
		a := u.c.Agent(name)
		if code := a.Process.Terminate(drainTimeout); code != 0 {
			u.t.Errorf("%s ended with exit code %d", name, code)
		}
		u.c.SetBinary(name, binary)
		a.Launch()
		a.Healthy()
	}
}

// lead makes an agent lead its log.
func (u *upgrade) lead(name string) {
	u.t.Helper()
	a := u.c.Agent(name)
	args := []string{"cluster", "transfer", name}
	if a.Cell != "" {
		args = append(args, "--cell", a.Cell)
	}
	const transferTimeout = 60 * time.Second
	harness.Eventually(u.t, transferTimeout, name+" leads", func() bool {
		if leader, err := u.c.Leader(a.Cell); err == nil && leader == a {
			return true
		}
		_, _ = u.c.TryCLI(nil, args...) // fails while the replica lags
		return false
	})
}

// records returns the records in the cell leader's snapshot, without the log position.
func (u *upgrade) records(cellName string) [][]byte {
	u.t.Helper()
	file := filepath.Join(u.t.TempDir(), "saved")
	const saveTimeout = 60 * time.Second
	harness.Eventually(u.t, saveTimeout, "a state is saved", func() bool {
		_, err := u.c.TryCLI(nil, "cluster", "snapshot", "save", file, "--cell", cellName)
		return err == nil // a new control plane leader may not know the cell's leader yet
	})
	f, err := os.Open(file)
	if err != nil {
		u.t.Fatal(err)
	}
	defer f.Close()
	var state bytes.Buffer
	if _, err := consensus.ReadSaved(&state, f); err != nil {
		u.t.Fatal(err)
	}
	const headBytes, header, end = 5, 1, 5 // a record starts with its kind and a four-byte length
	var all [][]byte
	for b := state.Bytes(); len(b) >= headBytes; {
		n := headBytes + int(binary.LittleEndian.Uint32(b[1:]))
		if b[0] != header && b[0] != end {
			all = append(all, b[:n])
		}
		b = b[n:]
	}
	slices.SortFunc(all, bytes.Compare)
	return all
}

// diffRecords describes the first few records that are in only one of two states.
func diffRecords(a, b [][]byte) string {
	var text strings.Builder
	const most = 6
	for i, pair := range [][2][][]byte{{a, b}, {b, a}} {
		n := 0
		for _, record := range pair[0] {
			_, both := slices.BinarySearchFunc(pair[1], record, bytes.Compare)
			if !both && n < most {
				n++
				fmt.Fprintf(&text, "%s %q\n", []string{"released", "current "}[i], record)
			}
		}
	}
	return text.String()
}

// Agents of the last release and of this one share a log under load and lead in turn, and then the
// upgrade is rolled back. Callers see only retryable errors, and both releases reach the same
// state. The feature level rises only when every agent supports it.
func TestUpgradeAndBack(t *testing.T) {
	harness.NeedCluster(t)
	released, level := harness.Released(t), strconv.Itoa(command.FeatureLevelMax())
	t.Parallel() // after the build, which would starve another cluster
	binaries := map[string]string{}
	all := []string{
		"cell-a-1", "cell-a-2", "cell-a-3", "control-1", "control-2", "control-3",
		"gateway-1",
	}
	for _, name := range all {
		binaries[name] = released
	}
	c := harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 3}, Tenants: []string{"acme", "globex"},
		Binaries: maps.Clone(binaries), BootstrapFlags: []string{"--upgrade=false"},
	})
	c.CLI(nil, "cluster", "upgrade", "--level", strconv.Itoa(harness.ReleasedLevel), "--yes")
	c.CLI(nil, "tenant", "update", "acme", "--payload-bytes-max", "128KiB")
	u := &upgrade{t: t, c: c}
	acme := startLoad(t, c, "acme", "cell-a", 7, 2, 2)

	some := []string{"cell-a-1", "control-1", "gateway-1"}
	u.run("", some...)
	// Agents of the current build lead first, and then the released ones.
	for _, name := range []string{"cell-a-1", "control-1", "cell-a-2", "control-2"} {
		u.lead(name)
		awaitRecovery(t, acme, name+" led")
		if c.Agent(name).Cell != "" {
			addVariedState(t, c, "acme", "cell-a")
		}
	}
	hasNewLevel := command.FeatureLevelMax() > harness.ReleasedLevel
	_, err := c.TryCLI(nil, "cluster", "upgrade", "--level", level, "--yes")
	if err == nil && hasNewLevel {
		t.Fatal("the level was raised while agents did not understand it")
	}
	_, err = c.TryCLI(nil, "cluster", "upgrade", "--yes")
	const outdated = "cell-a-2, cell-a-3, control-2, control-3"
	if hasNewLevel && !strings.Contains(fmt.Sprint(err), outdated) {
		t.Errorf("the upgrade returned %v, want an error that names %s", err, outdated)
	}
	acme.finish(t)
	old := u.records("cell-a")
	u.lead("cell-a-1")
	if now := u.records("cell-a"); len(old) == 0 || !slices.EqualFunc(old, now, bytes.Equal) {
		t.Errorf("the releases' states differ (%d and %d records), first at:\n%s",
			len(old), len(now), diffRecords(old, now))
	}

	globex := startLoad(t, c, "globex", "cell-a", 8, 2, 2)
	u.run(released, some...) // rolls back the upgrade
	u.run("", all...)
	c.CLI(nil, "cluster", "upgrade", "--level", level, "--yes")
	awaitRecovery(t, globex, "the level was raised")
	globex.finish(t)
	for _, l := range []*load{acme, globex} {
		if n := l.fatal.Load(); n > 0 {
			t.Errorf("%d of %d calls failed with a non-retryable error", n,
				l.calls.Load())
		}
	}
}
