package limit

import (
	"sync"
	"sync/atomic"
)

// idleMax limits the goroutines that a [Pool] keeps between tasks.
const idleMax = 128

// Pool runs each task in a goroutine of its own, and reuses the goroutines. A new one would have to
// grow its stack first, which is a large part of a small call's cost. It is safe for concurrent
// use.
type Pool struct {
	tasks   chan func()
	idle    atomic.Int32
	running sync.WaitGroup
}

// NewPool returns an empty pool. The caller must close it.
func NewPool() *Pool { return &Pool{tasks: make(chan func())} }

// Go starts task without waiting for other tasks. It must not be called during or after Close.
func (p *Pool) Go(task func()) {
	select {
	case p.tasks <- task:
	default:
		p.running.Go(func() { p.work(task) })
	}
}

func (p *Pool) work(task func()) {
	for task != nil {
		task()
		task = nil
		if p.idle.Add(1) <= idleMax {
			task = <-p.tasks
		}
		p.idle.Add(-1)
	}
}

// Close waits for the running tasks.
func (p *Pool) Close() {
	close(p.tasks)
	p.running.Wait()
}
