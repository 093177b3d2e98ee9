package crash

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestPowerCutLosesNothing cuts the power repeatedly under load. Unsynced data is lost, but every
// acknowledged call survives.
func TestPowerCutLosesNothing(t *testing.T) {
	testenv.NeedFull(t, "it restarts a server under load")
	t.Parallel() // it mostly waits for leases to expire
	seed := newSeed(t)
	rng := source(seed, 3)
	disk := newDisk(t, false)
	server := harness.NewServer(t, harness.Config{Dir: disk.at, Tenants: tenants()})
	server.Start()
	l := startLoad(t, server, seed)
	loops := (killLoops(t) + 1) / 2
	for i := range loops {
		l.awaitTraffic(rng)
		server.Kill()
		t.Logf("power cut %d of %d undid %q", i+1, loops, disk.cut())
		server.Start()
		l.audit(rng, 100)
		if t.Failed() {
			t.FailNow()
		}
	}
	l.finish()
	l.auditAll(rng)
	acked, taken := l.ledger.counts()
	t.Logf("%d power cuts: %d jobs acknowledged, %d outcomes acknowledged to workers",
		loops, acked, taken)
	server.Kill()
}

// TestPowerCutShowsMissingSyncs is the test of the test: on a disk whose sync does nothing, jobs
// that were acknowledged are gone after a power cut.
func TestPowerCutShowsMissingSyncs(t *testing.T) {
	testenv.NeedFull(t, "it restarts a server under load")
	disk := newDisk(t, true)
	server := harness.NewServer(t, harness.Config{Dir: disk.at, Tenants: tenants()})
	server.Start()
	acme := server.Client("acme")
	job, err := acme.Submit(t.Context(), client.Job{Operation: operation, Payload: client.JSON(1)})
	if err != nil {
		t.Fatal(err)
	}
	server.Kill()
	disk.cut()
	server.Start()
	_, err = server.Client("acme").Get(t.Context(), job.ID)
	if !errors.Is(err, client.ErrNotFound) {
		t.Errorf("reading a job that was never synced: %v", err)
	}
	server.Kill()
}

// TestDiskLosesUnsyncedData checks which changes survive a power cut.
func TestDiskLosesUnsyncedData(t *testing.T) {
	disk := newDisk(t, false)
	write := func(name, text string, sync bool) {
		t.Helper()
		f, err := os.OpenFile(filepath.Join(disk.at, name), os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
		if sync {
			if err := f.Sync(); err != nil {
				t.Fatal(err)
			}
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	syncDir := func() {
		t.Helper()
		dir, err := os.Open(disk.at)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
			t.Fatal(err)
		}
	}
	rename := func(from, to string) {
		t.Helper()
		if err := os.Rename(filepath.Join(disk.at, from), filepath.Join(disk.at, to)); err != nil {
			t.Fatal(err)
		}
	}
	write("kept", "old text", true)
	write("removed", "here", true)
	write("target", "before", true)
	syncDir()
	write("kept", "new", false)
	write("nameless", "synced, but not its name", true)
	write("source", "after", true)
	rename("source", "target")
	if err := os.Remove(filepath.Join(disk.at, "removed")); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if lost := disk.cut(); len(lost) == 0 {
		t.Error("nothing was lost")
	}
	t.Logf("cut in %v", time.Since(began))
	for name, want := range map[string]string{
		"kept": "old text", "removed": "here", "target": "before",
	} {
		got, err := os.ReadFile(filepath.Join(disk.at, name))
		if err != nil || string(got) != want {
			t.Errorf("%s is %q, not %q: %v", name, got, want, err)
		}
	}
	for _, name := range []string{"nameless", "source"} {
		if _, err := os.Stat(filepath.Join(disk.at, name)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s still exists: %v", name, err)
		}
	}
}
