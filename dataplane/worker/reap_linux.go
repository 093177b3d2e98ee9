package worker

import (
	"bytes"
	"context"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/fairlead/fairlead/dataplane/client"
)

// reapEvery delays reaping, so that a worker with many short jobs does not scan after each one.
const reapEvery = time.Second

// ReapOrphans reaps the exited processes that jobs leave behind, until ctx ends. Such orphans
// become zombies when the worker is PID 1, as in a container, or a subreaper. In any other process
// ReapOrphans returns immediately.
//
// Use it only if the process starts all its programs through [Exec]. It would reap other children
// too, and their exit codes would be lost.
func ReapOrphans(ctx context.Context) {
	if !adopts() {
		return
	}

	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	defer signal.Stop(ended)

	for {
		children.reap()
		select {
		case <-ended:
		case <-ctx.Done():
		}
		if client.Pause(ctx, reapEvery) != nil {
			return
		}
	}
}

// adopts reports whether orphans become children of this process.
func adopts() bool {
	if os.Getpid() == 1 {
		return true
	}
	var subreaper int32
	_, _, errno := syscall.Syscall(unix.SYS_PRCTL, unix.PR_GET_CHILD_SUBREAPER,
		uintptr(unsafe.Pointer(&subreaper)), 0)
	return errno == 0 && subreaper != 0
}

// reap reaps every exited child that Exec did not start.
func (t *childTable) reap() {
	t.starting.Lock() // a program that just started may not be in own yet
	defer t.starting.Unlock()
	for _, pid := range zombies() {
		t.mu.Lock()
		_, own := t.own[pid]
		t.mu.Unlock()
		if !own {
			_, _ = syscall.Wait4(pid, nil, syscall.WNOHANG, nil) // the exit status is not needed
		}
	}
}

// zombies returns the PIDs of this process's exited, unreaped children.
func zombies() []int {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil
	}

	parent := []byte(" Z " + strconv.Itoa(os.Getpid()) + " ")
	var list []int
	for _, name := range stats {
		stat, err := os.ReadFile(name) // it may be gone by now
		if err != nil {
			continue
		}

		// The second field is the program's name in brackets, which may hold any character.
		if _, rest, _ := bytes.CutLast(stat, []byte(")")); bytes.HasPrefix(rest, parent) {
			if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(name))); err == nil {
				list = append(list, pid)
			}
		}
	}
	return list
}
