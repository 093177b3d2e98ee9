//go:build unix

package worker

import (
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// children are the programs that this process runs.
var children = childTable{own: make(map[int]bool)}

// childTable starts child processes. It tracks them so that the orphan reaper leaves
// them alone, and runs a watcher that kills them if this process dies.
type childTable struct {
	starting sync.RWMutex // read-locked from a program's start until it is in own

	mu      sync.Mutex
	own     map[int]bool // by PID: whether the watcher should track its process group
	watcher *watcher     // nil until the first program, and after it failed
}

func (t *childTable) start(cmd *exec.Cmd) error {
	t.starting.RLock()
	defer t.starting.RUnlock()
	if err := cmd.Start(); err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.own[cmd.Process.Pid] = true

	t.sendLocked('+', cmd.Process.Pid) // this drops a watcher that has died
	if t.watcher != nil {
		return nil
	}
	if w, err := watch(); err == nil { // jobs also run without a watcher
		t.own[w.cmd.Process.Pid], t.watcher = false, w
		for pid, listed := range t.own {
			if listed {
				t.sendLocked('+', pid)
			}
		}
	}
	return nil
}

// unwatch tells the watcher that a program's group has been killed.
func (t *childTable) unwatch(cmd *exec.Cmd) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.own[cmd.Process.Pid] = false
	t.sendLocked('-', cmd.Process.Pid)
}

// forget removes a program that has been reaped.
func (t *childTable) forget(cmd *exec.Cmd) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.own, cmd.Process.Pid)
}

// sendLocked sends a process group change to the watcher, if any. An unresponsive watcher is
// replaced when the next program starts.
func (t *childTable) sendLocked(change byte, group int) {
	if t.watcher == nil || t.watcher.send(change, group) == nil {
		return
	}
	delete(t.own, t.watcher.cmd.Process.Pid)
	t.watcher.end()
	t.watcher = nil
}

// watcher is a shell that reads process group IDs from a pipe. When this process dies for any
// reason, the pipe closes and the shell kills the remaining groups. The kernel's parent-death
// signal would kill only the programs, not their descendants.
type watcher struct {
	cmd  *exec.Cmd
	pipe *os.File
}

const watcherScript = `trap '' HUP INT QUIT TERM
all=' '
while read -r change group; do
	case $change in
	+) all="$all$group " ;;
	-) all="${all%% $group *} ${all#* $group }" ;;
	esac
done
for group in $all; do kill -s KILL -- "-$group" 2>/dev/null; done`

// watcherTimeout limits how long the watcher may take to read a line.
const watcherTimeout = time.Second

func watch() (*watcher, error) {
	in, pipe, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close() //nolint:errcheck // the shell has its own

	cmd := &exec.Cmd{
		Path: "/bin/sh", Args: []string{"sh", "-c", watcherScript, "fairlead-watcher"}, Dir: "/",
		Env: []string{"LC_ALL=C"}, Stdin: in,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}, // avoid signals to the worker's group
	}
	if err := cmd.Start(); err != nil {
		_ = pipe.Close() // unused
		return nil, err
	}
	return &watcher{cmd: cmd, pipe: pipe}, nil
}

func (w *watcher) send(change byte, group int) error {
	if err := w.pipe.SetWriteDeadline(time.Now().Add(watcherTimeout)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w.pipe, "%c %d\n", change, group)
	return err
}

// end kills the watcher before it can kill any group.
func (w *watcher) end() {
	_ = w.cmd.Process.Kill() // it may be gone
	_ = w.cmd.Wait()         // the exit status is irrelevant
	_ = w.pipe.Close()
}
