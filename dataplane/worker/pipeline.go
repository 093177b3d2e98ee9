package worker

import (
	"context"
	"time"
)

// pipeline carries one visit's outcomes and extensions to one cell. It has its own goroutines,
// which run only while they are needed, so that a slow cell delays no other.
type pipeline struct {
	visit   *visit
	cell    string // empty unless the visit is shared
	service Service
	link    *link // the service, if cell is set

	reportWake     chan struct{} // capacity 1: wakes runReport
	checkpointWake chan struct{} // capacity 1: a handler waits for its checkpoint to be stored

	// session.mu guards the rest.
	ended   []*attempt // to be reported, in the order in which they ended
	reports flight
	short   bool // the last Report that asked for jobs brought fewer
	starved bool // it brought none; only that proves an empty queue, as grants are capped

	due       bool // the pipeline is in ledger.due
	spare     int  // goroutines in runReport that have no call in flight
	extending bool // runExtend is running

	starts []*attempt // to be named in the next request to start
	asking bool       // runStarts is running
}

// pipeline returns the pipeline to a cell. It lasts as long as the visit, because the cell
// remembers its sequence numbers.
func (v *visit) pipeline(cell string) *pipeline {
	if !v.shared {
		cell = ""
	}
	if p := v.pipelines[cell]; p != nil {
		return p
	}

	p := &pipeline{
		visit: v, cell: cell, service: v.service,
		reportWake: make(chan struct{}, 1), checkpointWake: make(chan struct{}, 1),
	}
	if cell != "" {
		p.link = v.links.to(cell)
		p.service = p.link
	}
	v.pipelines[cell] = p
	return p
}

// streaming reports whether the pipeline's outcomes use a stream now.
func (p *pipeline) streaming() bool {
	r, _ := p.service.(*remote)
	if p.link != nil {
		r = p.link.active.Load()
	}
	return r != nil && r.conn.Streaming()
}

// enqueue passes an attempt's outcome to its pipeline. The session must then call flushLocked.
func (l *ledger) enqueue(a *attempt) {
	p := a.pipeline
	p.ended = append(p.ended, a)
	if !p.due {
		p.due = true
		l.due = append(l.due, p)
	}
}

// flushLocked wakes the pipelines that have new outcomes.
func (s *session) flushLocked() {
	l := &s.ledger
	for _, p := range l.due {
		p.due = false
		s.wakeReportLocked(p)
		if p == l.home {
			continue
		}

		now := time.Now()
		for i := len(p.ended) - 1; i >= 0 && p.ended[i].endedAt.IsZero(); i-- {
			p.ended[i].endedAt = now
		}
		s.startSweepLocked()
	}
	l.due = l.due[:0]
}

// wakeReportLocked finds a goroutine for the pipeline's next Report, if one should be sent now.
func (s *session) wakeReportLocked(p *pipeline) {
	switch {
	case !s.ledger.wantsReport(p, s.reportsMax(p)):
	case p.spare > 0:
		notify(p.reportWake)
	default:
		p.spare++
		s.spawnLocked(func(ctx context.Context) { s.runReport(ctx, p) })
	}
}

func (s *session) startExtendLocked(p *pipeline) {
	if !p.extending {
		p.extending = true
		s.spawnLocked(func(ctx context.Context) { s.runExtend(ctx, p) })
	}
}

// isHome reports whether p leads to the only cell that the worker leases from.
func (s *session) isHome(p *pipeline) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p == s.ledger.home
}
