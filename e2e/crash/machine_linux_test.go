package crash

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// lack is one way in which a machine fails the server. docs/reference/machines.md summarizes them.
type lack struct {
	name string
	// calls are the system calls that get answer, in the syntax of strace.
	calls, answer string
	// paths limits the fault to some files. Relative ones are in the state directory.
	paths []string

	// cause and remedy are parts of the error with which the start must fail. Without them, jobs
	// must run.
	cause, remedy string
	// drains means that a restart succeeds nevertheless, and runs the waiting jobs.
	drains bool
}

// statfsAnswer makes statfs report a disk with that many blocks, all of them free.
func statfsAnswer(blocks uint64) string {
	fs := syscall.Statfs_t{Bsize: 4096, Frsize: 4096, Blocks: blocks, Bfree: blocks, Bavail: blocks}
	raw, _ := binary.Append(nil, binary.NativeEndian, fs) // its size is fixed
	return fmt.Sprintf("poke_exit=@arg2=%x", raw)
}

func lacks() []lack {
	const (
		move, checkDisk = "to a local file system", "check the disk"
		full, broken    = "no space left on device", "input/output error"
	)
	segment := []string{"cell-1/log/00000000000000000001-0000000000000000.wal"}
	votes, logDir := []string{"cell-1/votes.db"}, []string{"cell-1/log"}

	runs := func(name, calls, answer string, paths ...string) lack {
		return lack{name: name, calls: calls, answer: answer, paths: paths}
	}
	fails := func(name, calls, errno string, paths []string, cause, remedy string) lack {
		return lack{name, calls, "error=" + errno, paths, cause, remedy, false}
	}
	drains := func(name, errno, cause, remedy string) lack {
		return lack{name, "fallocate", "error=" + errno, nil, cause, remedy, true}
	}

	return []lack{
		runs("preallocation unsupported", "fallocate", "error=EOPNOTSUPP"),
		runs("preallocation missing", "fallocate", "error=ENOSYS"),
		runs("preallocation forbidden", "fallocate", "error=EPERM"),
		runs("preallocation interrupted", "fallocate", "error=EINTR"),
		runs("preallocation ignored", "fallocate", "retval=0"),
		drains("no space to preallocate", "ENOSPC", full, "free some space"),
		drains("no quota to preallocate", "EDQUOT", "disk quota exceeded", "raise the disk quota"),
		drains("file size limited", "EFBIG", "file too large", "ulimit -f"),

		runs("free space missing", "statfs", "error=ENOSYS"),
		runs("free space fails", "statfs", "error=EIO"),
		runs("free space all zero", "statfs", statfsAnswer(0)),
		runs("free space unlimited", "statfs", statfsAnswer(1<<64-1)),

		fails("disk full", "pwrite64", "ENOSPC", nil, full, "free some space"),
		fails("quota exceeded", "pwrite64", "EDQUOT", segment, "quota exceeded", "raise the"),
		fails("read-only", "openat", "EROFS", []string{"cell-1/lock"}, "read-only", "mount the"),
		fails("another owner", "openat", "EACCES", segment, "permission denied", "give this user"),
		fails("no descriptors", "openat", "EMFILE", segment, "too many open files", "ulimit -n"),
		fails("read fails", "pread64", "EIO", segment, broken, checkDisk),
		fails("rename fails", "/^rename", "EIO", nil, broken, checkDisk),

		fails("locks missing", "flock", "ENOSYS", nil, "lock: function not implemented", move),
		fails("locks fail", "flock", "ENOLCK", nil, "no locks available", move),
		fails("lock taken", "flock", "EAGAIN", nil, "in use by another process", "stop it"),
		fails("mmap unsupported", "mmap", "ENODEV", votes, "no such device", move),

		fails("log sync fails", "fsync", "EIO", segment, broken, checkDisk),
		fails("log sync finds no space", "fsync", "ENOSPC", segment, full, "free some space"),
		fails("vote sync fails", "fdatasync", "EIO", votes, broken, checkDisk),
		fails("directory sync fails", "fsync", "EIO", logDir, broken, checkDisk),
		fails("directory sync unsupported", "fsync", "EINVAL", logDir, "invalid argument", move),

		runs("chmod forbidden", "/chmod", "error=EPERM"),
		runs("chmod unsupported", "/chmod", "error=EOPNOTSUPP"),
		runs("statx missing", "statx", "error=ENOSYS"),
		runs("memory size unknown", "sysinfo", "error=ENOSYS"),
		runs("proc missing", "openat", "error=ENOENT",
			"/proc/self/cgroup", "/proc/self/mountinfo", "/proc/sys/net/core/somaxconn"),
	}
}

// needStrace skips the test unless strace can change the results of system calls.
func needStrace(t *testing.T) {
	t.Helper()
	probe := exec.CommandContext(t.Context(), "strace", "-D", "-f", "--seccomp-bpf",
		"-e", "trace=statfs", "-e", "inject=statfs:"+statfsAnswer(0), "true")
	if out, err := probe.CombinedOutput(); err != nil {
		t.Skipf("strace is missing, too old or not permitted here: %v: %s", err, out)
	}
}

// On a machine that lacks something, jobs run or the start fails with the true cause. Either way,
// the next normal start has every job.
func TestMachineLacksSomething(t *testing.T) {
	testenv.NeedFull(t, "it starts a server four times for each fault")
	t.Parallel()
	needStrace(t)
	for _, l := range lacks() {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			l.test(t)
		})
	}
}

func (l lack) test(t *testing.T) {
	const jobs, payloadBytes = 3, 4 << 10
	server := harness.NewServer(t, harness.Config{Tenants: []string{"acme"}})
	waiting := map[string]int{}
	submit := func(operation string) {
		connectPayloadServer(t, server).submit(operation, jobs, payloadBytes)
		waiting[operation] += jobs
	}
	run := func(operation string) {
		ran := len(connectPayloadServer(t, server).run(operation, nil))
		if ran != waiting[operation] {
			t.Errorf("%d %s jobs ran, want %d", ran, operation, waiting[operation])
		}
		waiting[operation] = 0
	}

	for _, restart := range []bool{false, true} {
		trace := l.launch(t, server)
		_, err := server.Ready()
		switch works := l.cause == ""; {
		case !works && (!restart || !l.drains):
			l.checkFailure(t, err)
		case err != nil:
			t.Fatalf("restart=%v: %v", restart, err)
		case works:
			submit("kept")
			submit("urgent")
			run("urgent")
		default:
			run("urgent")
		}

		calls, err := os.ReadFile(trace)
		if !restart && !strings.Contains(string(calls), "INJECTED") {
			t.Errorf("the server never met the fault: %v", err)
		}
		server.Kill()

		server.SetWrapper()
		server.Start()
		for _, operation := range []string{"kept", "urgent"} {
			run(operation)
			submit(operation)
		}
		server.Kill()
	}
}

// launch starts the server with the fault, and returns the file that lists the affected calls.
func (l lack) launch(t *testing.T, server *harness.Server) (trace string) {
	t.Helper()
	trace = filepath.Join(t.TempDir(), "trace")
	strace := []string{
		"strace", "-D", "-f", "-qq", "--seccomp-bpf", "-o", trace,
		"-e", "trace=" + l.calls, "-e", "inject=" + l.calls + ":" + l.answer,
	}
	for _, path := range l.paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(server.Dir(), path)
		}
		strace = append(strace, "-P", path)
	}
	server.SetWrapper(strace...)
	server.Launch()
	return trace
}

func (l lack) checkFailure(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, harness.ErrEnded) {
		t.Fatalf("the start must fail, but returned %v", err)
	}
	output := strings.Join(strings.Fields(err.Error()), " ")
	t.Log(output)

	explains := strings.Contains(output, l.cause) && strings.Contains(output, l.remedy)
	misleads := strings.Contains(output, "corrupt") || strings.Contains(output, "backup restore")
	if !explains || misleads {
		t.Errorf("want the cause %q and the remedy %q", l.cause, l.remedy)
	}
}

// Without preallocation, another program can take the log's last byte. The server then exits with
// the cause, and has every job once the disk has space again.
func TestDiskFillsWithoutPreallocation(t *testing.T) {
	testenv.NeedFull(t, "it fills a disk")
	t.Parallel()
	needStrace(t)
	const batches, batch, payloadBytes = 8, 40, 60_000 // more than one of the log's files
	disk := smallDisk(t, "320m")
	server := harness.NewServer(t, harness.Config{
		Dir: filepath.Join(disk, "state"), Tenants: []string{"acme"},
	})
	lack{calls: "fallocate", answer: "error=ENOSYS"}.launch(t, server)
	if _, err := server.Ready(); err != nil {
		t.Fatal(err)
	}
	s := connectPayloadServer(t, server)
	for range batches {
		s.submit("kept", batch, payloadBytes)
	}
	const grants = 500 // their entries exceed the last block of the log's file
	s.submit("leased", grants, 0)

	other := filepath.Join(disk, "other")
	s.must(os.Mkdir(other, 0o700))
	harness.Eventually(t, time.Minute, "a write fails", func() bool {
		dir := filepath.Join(other, rand.Text()) // a snapshot may have freed some space
		s.must(os.Mkdir(dir, 0o700))
		takeFreeSpace(t, dir)

		_, err := s.workers.Lease(t.Context(), &pb.LeaseRequest{
			Session: rand.Text(), Operations: []string{"leased"}, Slots: 10, Wait: durationpb.New(0),
		})
		return err != nil
	})
	code, err := s.Process().Wait(time.Minute)
	if code != exitStorage || !strings.Contains(s.Process().Output(), "free some space") {
		t.Fatalf("exit code %d: %v", code, err)
	}

	s.must(os.RemoveAll(other))
	s.Start()
	s.submit("kept", batch, payloadBytes)
	for left := (batches + 1) * batch; left > 0; {
		ran := len(s.run("kept", nil))
		if ran == 0 {
			t.Fatalf("%d jobs are missing", left)
		}
		left -= ran
	}
}
