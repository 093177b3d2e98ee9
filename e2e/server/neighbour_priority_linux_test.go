package server

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// lowerPriority leaves the processors to the server: a tenant's own machine is not the server's. The process runs only
// while nobody else wants to, and whoever wakes up takes its place at once. Priorities are a thread's own, so that it
// lowers every thread there is; later ones are as those that make them.
func lowerPriority() {
	idle := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_IDLE}
	for lowered := map[string]bool{}; ; {
		threads, err := os.ReadDir("/proc/self/task")
		before := len(lowered)
		for _, t := range threads {
			if id, err := strconv.Atoi(t.Name()); err == nil && !lowered[t.Name()] {
				lowered[t.Name()] = true
				_ = unix.SchedSetAttr(id, idle, 0) // without it the figures are only worse
			}
		}
		if err != nil || len(lowered) == before {
			return
		}
	}
}
