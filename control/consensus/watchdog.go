package consensus

import (
	"sync"
	"time"
)

// watchdogSteps is the number of steps into which a watchdog divides its deadline.
const watchdogSteps = 4

// watchdog calls a function unless it is stopped before a deadline. It counts only time during
// which the process ran, because a suspended process or machine says nothing about the disk. It
// therefore counts in steps, and ignores a step that ends half a step late or more.
//
// The function receives the time counted so far, and may ask to wait for another deadline.
type watchdog struct {
	step     time.Duration
	onExpire func(waited time.Duration) (goOn bool)
	timer    *time.Timer

	mu      sync.Mutex
	steps   int // counted so far
	due     time.Time
	stopped bool
}

func watch(deadline time.Duration, onExpire func(waited time.Duration) (goOn bool)) *watchdog {
	w := &watchdog{step: max(1, deadline/watchdogSteps), onExpire: onExpire}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due = time.Now().Add(w.step)
	w.timer = time.AfterFunc(w.step, w.turn)
	return w
}

// turn ends a step.
func (w *watchdog) turn() {
	w.mu.Lock()
	now := time.Now()
	punctual := now.Sub(w.due) < w.step/2
	if punctual {
		w.steps++
	}
	expired := punctual && w.steps%watchdogSteps == 0 && !w.stopped
	waited := time.Duration(w.steps) * w.step

	// The next step starts first, because onExpire may write a message to the disk that hangs.
	if !w.stopped {
		w.due = now.Add(w.step)
		w.timer.Reset(w.step)
	}
	w.mu.Unlock()

	if expired && !w.onExpire(waited) {
		w.stop()
	}
}

func (w *watchdog) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
}
