package server

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// lowerPriority makes the process run only on idle CPU cores, because a real tenant has its own
// machine. Priorities are per thread, so it lowers every thread. New threads inherit the priority.
func lowerPriority() {
	idle := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_IDLE}
	for lowered := map[string]bool{}; ; {
		threads, err := os.ReadDir("/proc/self/task")
		before := len(lowered)
		for _, t := range threads {
			if id, err := strconv.Atoi(t.Name()); err == nil && !lowered[t.Name()] {
				lowered[t.Name()] = true
				_ = unix.SchedSetAttr(id, idle, 0) // a failure only makes the results worse
			}
		}
		if err != nil || len(lowered) == before {
			return
		}
	}
}
