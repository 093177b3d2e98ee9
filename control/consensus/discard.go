package consensus

import "sync"

// discards deletes compacted segment files in the background, one at a time. A compaction can drop
// thousands of them, which takes longer than any write may. A crash leaves files that the list of
// segments does not name, and the next start deletes them.
type discards struct {
	worker sync.WaitGroup

	mu      sync.Mutex
	queue   []func()
	working bool
}

// add queues the deletion of one file.
func (d *discards) add(remove func()) {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.queue = append(d.queue, remove)
	if !d.working {
		d.working = true
		d.worker.Go(d.work)
	}
}

func (d *discards) work() {
	for more := true; more; {
		d.removeNext()

		d.mu.Lock()
		more = len(d.queue) > 0
		d.working = more
		d.mu.Unlock()
	}
}

// removeNext deletes the first queued file, and reports whether there was one. A writer that needs
// the space may call it too.
func (d *discards) removeNext() bool {
	d.mu.Lock()
	if len(d.queue) == 0 {
		d.mu.Unlock()
		return false
	}
	remove := d.queue[0]
	d.queue = d.queue[1:]
	d.mu.Unlock()

	remove()
	return true
}

// busy reports whether files are being deleted.
func (d *discards) busy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.working
}
