package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

const loopback = "127.0.0.1"

// server is a temporary directory, a loopback port and the process that uses them.
type server struct {
	dir, port  string
	env        []string
	user       *syscall.Credential // nil for this process's own
	stopSignal syscall.Signal
	syncDelay  time.Duration
	network    network
	clientAddr string    // of a relay for NATS clients, if there is one
	closers    []func()  // of its clients
	members    []*server // the other processes of a cluster

	process *os.Process
	ended   chan struct{}
}

func newServer() (*server, error) {
	port, err := launch.FreePort()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "fairlead-peers-")
	return &server{dir: dir, port: strconv.Itoa(port), stopSignal: syscall.SIGKILL}, err
}

// addMember returns a server for another process of s's cluster. It is stopped together with s.
func (s *server) addMember(port int) *server {
	m := &server{dir: s.dir, port: strconv.Itoa(port), stopSignal: s.stopSignal, syncDelay: s.syncDelay}
	s.members = append(s.members, m)
	return m
}

func (s *server) addr() string     { return loopback + ":" + s.port }
func (s *server) onClose(f func()) { s.closers = append(s.closers, f) }

// command inherits no environment, so that nothing but its arguments configures a server.
func (s *server) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	if s.syncDelay > 0 {
		// The filter stops the server at no other system call, and -D keeps it this process's child.
		const syncs = "fsync,fdatasync"
		args = append([]string{
			"-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=" + syncs,
			"-e", fmt.Sprintf("inject=%s:delay_exit=%d", syncs, s.syncDelay.Microseconds()), program,
		}, args...)
		program = "strace"
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = s.dir, append([]string{"HOME=" + s.dir}, s.env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.user, Setpgid: true, Pdeathsig: s.stopSignal}
	cmd.Cancel = func() error { return cmd.Process.Signal(s.stopSignal) }
	return cmd
}

// start runs cmd and waits until it listens and ready, which may be nil, succeeds.
func (s *server) start(ctx context.Context, cmd *exec.Cmd, ready func() error) error {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	s.process, s.ended = cmd.Process, make(chan struct{})
	go func() {
		defer close(s.ended)
		_ = cmd.Wait() // it ends by a signal
	}()
	for {
		conn, err := s.dial(ctx)
		if err == nil {
			err = conn.Close()
		}
		if err == nil && ready != nil {
			err = ready()
		}
		if err == nil {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-s.ended: // also when ctx ends
			return fmt.Errorf("%s ended before it was ready: %w\n%s", cmd.Path, err, &stderr)
		}
	}
}

func (s *server) dial(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", s.addr())
}

func (s *server) stop() {
	for _, m := range s.members {
		m.stop()
	}
	if s.process != nil {
		_ = s.process.Signal(s.stopSignal) // it may have ended already
		<-s.ended
	}
}

func (s *server) close() error {
	for _, f := range slices.Backward(s.closers) {
		f()
	}
	s.stop()
	return os.RemoveAll(s.dir)
}

// cpu returns the CPU time that the process and the cluster's other members have used.
func (s *server) cpu() (used time.Duration, err error) {
	for _, m := range append([]*server{s}, s.members...) {
		if m.process == nil {
			continue
		}
		// This is clock_getcpuclockid(3), which is more precise than the ticks in /proc.
		const schedClock = 2
		var t unix.Timespec
		if err := unix.ClockGettime(int32(^m.process.Pid<<3|schedClock), &t); err != nil {
			return 0, fmt.Errorf("reading the CPU time of process %d: %w", m.process.Pid, err)
		}
		used += time.Duration(t.Nano())
	}
	return used, nil
}

// usage returns the process's resident memory and the size of its files, in bytes. The unwritten
// end of a preallocated file does not count.
func (s *server) usage() (memory, disk float64, err error) {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", s.process.Pid))
	if err != nil {
		return 0, 0, err
	}
	var virtual, resident int
	if _, err := fmt.Sscan(string(statm), &virtual, &resident); err != nil {
		return 0, 0, err
	}
	err = filepath.WalkDir(s.dir, func(path string, entry fs.DirEntry, err error) error {
		var data []byte
		if err == nil && entry.Type().IsRegular() {
			data, err = os.ReadFile(path)
		}
		disk += float64(len(bytes.TrimRight(data, "\x00")))
		if errors.Is(err, fs.ErrNotExist) { // the log was truncated meanwhile
			return nil
		}
		return err
	})
	return float64(resident * os.Getpagesize()), disk, err
}
