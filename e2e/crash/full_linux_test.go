package crash

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const exitStorage = 74 // the exit code after a disk failure

// fillingPayload is the 16 KiB payload of the jobs that fill a disk.
var fillingPayload = bytes.Repeat([]byte("payload "), 2<<10)

// smallDisk mounts a file system of the given size in MiB.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a small disk is a mounted tmpfs, which only root can mount")
	}
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Skipf("a tmpfs cannot be mounted here: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// submitUntilFull submits until the disk is full, and returns the number of accepted jobs.
func submitUntilFull(t *testing.T, jobs fairleadv1connect.JobServiceClient) (accepted int) {
	t.Helper()
	payload := &fairleadv1.Payload{
		Body:        &fairleadv1.Payload_Data{Data: fillingPayload},
		ContentType: "application/octet-stream",
	}
	batch := &fairleadv1.SubmitBatchRequest{}
	for range 100 {
		batch.Jobs = append(batch.Jobs, &fairleadv1.JobSpec{Operation: "op", Payload: payload})
	}
	for {
		answer, err := jobs.SubmitBatch(t.Context(), batch)
		r := rejection.From(err)
		for _, result := range answer.GetResults() {
			if result.GetRejection() == nil {
				accepted++
			} else {
				r = result.GetRejection()
			}
		}
		if err == nil && r == nil {
			continue
		}
		if r.GetCode() != connect.CodeUnavailable.String() ||
			r.GetLimit() != "disk_free_bytes_min" ||
			!strings.Contains(r.GetMessage(), "too little disk space") {
			t.Fatalf("with a full disk, got %v, %v", err, r)
		}
		return accepted
	}
}

// finishAll runs jobs until none is left, and returns how many there were.
func finishAll(t *testing.T, workers fairleadv1connect.WorkerServiceClient) (finished int) {
	t.Helper()
	const slots = 100
	for {
		got, err := workers.Lease(t.Context(), &fairleadv1.LeaseRequest{
			Session: "s", Operations: []string{"op"}, Slots: slots, Wait: durationpb.New(0),
		})
		if err != nil {
			t.Fatal(err)
		}
		if len(got.GetLeases()) == 0 {
			return finished
		}
		report := &fairleadv1.ReportRequest{Session: "s"}
		for _, l := range got.GetLeases() {
			if !bytes.Equal(l.GetPayload().GetData(), fillingPayload) {
				t.Fatalf("%s has a wrong payload", l.GetJobId())
			}
			report.Outcomes = append(report.Outcomes, &fairleadv1.Outcome{
				JobId: l.GetJobId(), Token: l.GetToken(),
				Result: &fairleadv1.Outcome_Success{Success: &fairleadv1.Success{}},
			})
		}
		answer, err := workers.Report(t.Context(), report)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range answer.GetResults() {
			if r.GetRejection() != nil {
				t.Fatalf("an outcome was rejected: %v", r)
			}
			finished++
		}
	}
}

// TestFullDisk fills the disk with jobs, and the remaining bytes with another file. The server must
// start, accept every job's outcome, and then accept new jobs.
func TestFullDisk(t *testing.T) {
	testenv.NeedFull(t, "it waits for snapshots to free disk space")
	t.Parallel()
	disk := smallDisk(t, "192m")
	server := harness.NewServer(t, harness.Config{
		Dir: filepath.Join(disk, "state"), Tenants: []string{"acme"}, Env: []string{
			"FAIRLEAD_DEV_LIMITS_DISK_FREE_MIN=8MiB",
			"FAIRLEAD_DEV_LIMITS_ENDED_BYTES_MAX=1MiB", // ended jobs keep their payloads for a day
		},
	})
	server.Start()
	acme, worker := server.Conn("acme"), server.Conn("worker")
	accepted := submitUntilFull(t,
		fairleadv1connect.NewJobServiceClient(acme.HTTP, acme.URL, acme.Options...))
	if accepted < 1000 {
		t.Errorf("a 192 MiB disk accepted only %d jobs of 16 KiB", accepted)
	}
	if s, err := server.Status(t.Context()); err != nil || !s.GetDisk().GetFull() {
		t.Errorf("unexpected status: %v, %v", s.GetDisk(), err)
	}
	server.Kill()
	other := takeFreeSpace(t, disk)
	server.Start()
	finished := finishAll(t,
		fairleadv1connect.NewWorkerServiceClient(worker.HTTP, worker.URL, worker.Options...))
	if finished != accepted {
		t.Errorf("%d of %d jobs were finished on the full disk", finished, accepted)
	}
	server.Kill()
	server.Start()
	if err := os.Remove(other); err != nil {
		t.Fatal(err)
	}
	// The next snapshot frees the log's old files. The delay before a snapshot starts at 5 s, and
	// doubles after each one that freed little space.
	const roomAgain = 2 * time.Minute
	harness.Eventually(t, roomAgain, "the disk has free space again", func() bool {
		s, err := server.Status(t.Context())
		return err == nil && s.GetDisk() != nil && !s.GetDisk().GetFull()
	})
}

// takeFreeSpace writes a file that fills the disk.
func takeFreeSpace(t *testing.T, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "other")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for size := 1 << 20; size >= 512; {
		if _, err := file.Write(make([]byte, size)); errors.Is(err, syscall.ENOSPC) {
			size /= 2
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return path
}

// TestStateDirectoryGone deletes or unmounts a running server's state directory. The server must
// stop acknowledging calls, and exit with the reason.
func TestStateDirectoryGone(t *testing.T) {
	for name, take := range map[string]func(disk, dir string) error{
		"deleted": func(_, dir string) error { return os.RemoveAll(dir) },
		"unmounted": func(disk, _ string) error {
			return syscall.Unmount(disk, syscall.MNT_DETACH)
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := smallDisk(t, "256m")
			dir := filepath.Join(disk, "state")
			server := harness.NewServer(t, harness.Config{Dir: dir, Tenants: []string{"acme"}})
			server.Start()
			acme := server.Conn("acme")
			jobs := fairleadv1connect.NewJobServiceClient(acme.HTTP, acme.URL, acme.Options...)
			submit := func() error {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := jobs.Submit(ctx, &fairleadv1.SubmitRequest{
					Job: &fairleadv1.JobSpec{Operation: "op"},
				})
				return err
			}
			if err := submit(); err != nil {
				t.Fatal(err)
			}
			if err := take(disk, dir); err != nil {
				t.Fatal(err)
			}
			if err := submit(); err == nil {
				t.Error("a job was acknowledged that no restart can find")
			}
			code, err := server.Process().Wait(10 * time.Second)
			if err != nil || code != exitStorage ||
				!strings.Contains(server.Process().Output(), "the state directory is gone") {
				t.Errorf("exit code %d, %v, output:\n%s", code, err, server.Process().Output())
			}
		})
	}
}

// The jobs' results are larger than the free space, and smaller than the disk.
func TestNearlyFullDiskDrains(t *testing.T) {
	testenv.NeedFull(t, "it stores 360 MB of results")
	const jobs, batch, resultBytes = 6000, 100, 60_000
	for name, left := range map[string]int64{"200 MiB left": 200 << 20, "nothing left": 0} {
		t.Run(name, func(t *testing.T) {
			disk := smallDisk(t, "640m")
			s := startPayloadServer(t, filepath.Join(disk, "state"))
			for range jobs / batch {
				s.submit("op", batch, 100)
			}
			other := takeFreeSpace(t, disk)
			info, err := os.Stat(other)
			s.must(err)
			s.must(os.Truncate(other, info.Size()-left))

			for finished := 0; finished < jobs; {
				leases := s.run("op", repeating("result", resultBytes))
				if len(leases) == 0 {
					t.Fatalf("%d jobs ran, want %d", finished, jobs)
				}
				finished += len(leases)
			}
			s.Kill()
			s.Start()
		})
	}
}
