package cellserver

import "sync"

// atOnce runs tasks at the same time, and waits for them.
func atOnce(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}
