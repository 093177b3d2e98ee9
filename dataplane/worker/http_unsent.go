package worker

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"
	"syscall"
)

// send makes a job's request. A request that was never written does not count as an attempt.
func (p *poster) send(ctx context.Context, task *Task, req *http.Request) (*http.Response, error) {
	var connecting, mayBeSent atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) {
			connecting.Store(true)
			// net/http tries a second connection for such a job only if the service has not seen the
			// request. It repeats other requests even if they may have crashed the service.
			if task.AtMostOnce {
				mayBeSent.Store(false)
			}
		},
		GotConn: func(httptrace.GotConnInfo) { mayBeSent.Store(true) },
	}

	resp, err := p.client.Do(req.WithContext(httptrace.WithClientTrace(req.Context(), trace)))
	if err == nil {
		return resp, nil
	}

	err = p.callError(ctx, task, err)
	// A job chooses its own timeout, which must not stop the worker from leasing other jobs.
	interrupted := req.Context().Err() != nil
	switch {
	case mayBeSent.Load():
		return nil, err
	case interrupted && task.AtMostOnce:
		return nil, Snooze(postponement(task.Attempt))
	case interrupted || !connecting.Load():
		return nil, err
	case errors.Is(err, ErrAddressRefused) || exhausted(err):
		return nil, unableBecause(causeWorker, err)
	default:
		return nil, unableToReach(p, err)
	}
}

// reachable implements [endpoint]. It connects as a job's request would, and then hangs up.
func (p *poster) reachable(ctx context.Context) bool {
	port := cmp.Or(p.url.Port(), p.url.Scheme) // a scheme is also the name of its default port
	address := net.JoinHostPort(p.url.Hostname(), port)
	conn, err := p.transport.NewClientConn(ctx, p.url.Scheme, address)
	if err != nil {
		return false
	}

	_ = conn.Close() // nothing was sent
	return true
}

// exhausted reports whether this machine lacks the resources for another connection.
func exhausted(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains([]syscall.Errno{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.EADDRNOTAVAIL,
	}, errno)
}
