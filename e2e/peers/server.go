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
	"strings"
	"syscall"
	"time"
)

const loopback = "127.0.0.1"

// server is a temporary directory, a loopback port and the process that uses them.
type server struct {
	dir, port  string
	env        []string
	user       *syscall.Credential // nil for this process's own
	stopSignal syscall.Signal
	closers    []func() // of its clients

	process *os.Process
	ended   chan struct{}
}

func newServer(ctx context.Context) (*server, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", loopback+":0")
	if err != nil {
		return nil, err
	}
	port := strings.TrimPrefix(l.Addr().String(), loopback+":")
	if err := l.Close(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "fairlead-peers-")
	return &server{dir: dir, port: port, stopSignal: syscall.SIGKILL}, err
}

func (s *server) addr() string     { return loopback + ":" + s.port }
func (s *server) onClose(f func()) { s.closers = append(s.closers, f) }

// command inherits no environment, so that nothing but its arguments configures a server.
func (s *server) command(ctx context.Context, program string, args ...string) *exec.Cmd {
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
