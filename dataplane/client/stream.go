package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A stream counts time in ticks, so that a process that was paused does not blame the server.
const (
	streamTick        = 500 * time.Millisecond
	streamPingTicks   = 2  // of silence after a call, before a ping
	streamSilentTicks = 4  // of silence after a ping, before the stream is given up
	streamIdleTicks   = 10 // without a call, before it ends
)

const (
	streamType = "application/connect+proto"
	// streamUnsentBytesMax bounds what waits to be sent. Further calls are plain: they would stand
	// behind other tenants' bytes, in a window that HTTP/2 gives each plain call anew.
	streamUnsentBytesMax = 128 << 10
	// streamReadBytes is how much is read or sent at a time.
	streamReadBytes = 32 << 10
	envelopeBytes   = 5 // before each message: flags and length
)

// ending is how a stream has ended.
type ending uint8

const (
	endedInOrder ending = iota + 1 // by either side's wish
	endedCut                       // it worked, and then it broke
	endedUseless                   // it was refused, or something on the way holds it back
)

// stream is one StreamService/Call, and the body of its request. It writes Connect's envelopes
// itself: Connect would send each message alone, and here all that have gathered go in one write.
// It is safe for concurrent use.
type stream struct {
	terms       atomic.Pointer[fairleadv1.StreamTerms] // nil unless it takes calls
	replaceable atomic.Bool                            // another may be opened
	heard       atomic.Bool                            // since the last tick
	cutOff      chan struct{}                          // holds a token when it is to end at once
	over        chan struct{}                          // closed when it has ended

	mu      sync.Mutex
	news    sync.Cond // for Read
	out     bytes.Buffer
	end     error                                    // what Read returns after out
	open    map[uint64]chan *fairleadv1.CallResponse // unanswered calls; nil without a caller
	waiting int                                      // those with one
	last    uint64                                   // the last call's id
	watch   streamWatch
}

// streamWatch is what a stream knows of its own health.
type streamWatch struct {
	worked   bool // a ping has been answered
	retired  bool // it takes no more calls, by either side's wish
	asking   bool // the server owes an answer at once: to a ping, or to the end
	unproven bool // a call was sent after the last ping
	silent   int  // ticks since something was heard or asked
	idle     int  // ticks without a call
}

func newStream() *stream {
	s := &stream{
		cutOff: make(chan struct{}, 1), over: make(chan struct{}),
		open: map[uint64]chan *fairleadv1.CallResponse{},
	}
	s.news.L = &s.mu
	s.pingLocked()
	return s
}

// call returns the answer to m, or nil when the server has certainly not begun it.
func (s *stream) call(
	ctx context.Context, m *fairleadv1.CallRequest,
) (*fairleadv1.CallResponse, error) {
	answer := make(chan *fairleadv1.CallResponse, 1)
	if !s.begin(m, answer) {
		return nil, nil
	}
	select {
	case a, ok := <-answer:
		if !ok {
			return nil, connect.NewError(connect.CodeUnavailable, errStreamBroke)
		}
		return a, nil
	case <-ctx.Done():
		s.abandon(m.GetId())
		return nil, connect.NewError(codeOfContext(ctx.Err()), ctx.Err())
	}
}

func (s *stream) begin(m *fairleadv1.CallRequest, answer chan *fairleadv1.CallResponse) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.open) >= int(s.terms.Load().GetCredit()) || s.out.Len() >= streamUnsentBytesMax {
		return false
	}
	if m.Id = s.last + 1; !s.sendLocked(m) {
		return false
	}
	s.last, s.open[m.GetId()] = m.GetId(), answer
	s.waiting++
	s.watch.unproven, s.watch.idle = true, 0
	return true
}

// abandon cancels a call. Its credit comes back with its answer.
func (s *stream) abandon(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[id] != nil {
		s.open[id] = nil
		s.waiting--
		s.sendLocked(&fairleadv1.CallRequest{Id: id, Cancel: true})
	}
}

func (s *stream) pingLocked() {
	s.sendLocked(&fairleadv1.CallRequest{})
	s.watch.asking, s.watch.unproven, s.watch.silent = true, false, 0
}

func (s *stream) sendLocked(m *fairleadv1.CallRequest) bool {
	if s.end != nil {
		return false
	}
	size := proto.Size(m)
	s.out.Grow(envelopeBytes + size)
	data := append(s.out.AvailableBuffer(), 0)
	data = binary.BigEndian.AppendUint32(data, uint32(size)) //nolint:gosec // within the terms
	data, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(data, m)
	if err != nil {
		return false
	}
	s.out.Write(data)
	s.news.Signal()
	return true
}

// Read gives the transport what is to be sent.
func (s *stream) Read(p []byte) (int, error) {
	s.mu.Lock()
	for s.out.Len() == 0 && s.end == nil {
		s.news.Wait()
	}
	s.mu.Unlock()
	// Callers who were answered together come back together. Letting them run first puts their
	// calls into one write.
	runtime.Gosched()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out.Len() == 0 {
		return 0, s.end
	}
	return s.out.Read(p[:min(len(p), streamReadBytes)])
}

// Close ends the sending. Answers may still be on their way.
func (s *stream) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out.Reset()
	s.endLocked(io.ErrClosedPipe)
	return nil
}

func (s *stream) endLocked(how error) {
	s.terms.Store(nil)
	if s.end == nil {
		s.end, s.watch.asking, s.watch.silent = how, true, 0
		s.news.Signal()
	}
}

// retire makes the stream take no more calls, and reports whether it ends now, since nobody waits.
func (s *stream) retire() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.retireLocked()
}

func (s *stream) retireLocked() bool {
	s.terms.Store(nil)
	s.replaceable.Store(true)
	s.watch.retired = true
	if s.waiting == 0 {
		s.endLocked(io.EOF)
	}
	return s.waiting == 0
}

func (s *stream) cut() {
	select {
	case s.cutOff <- struct{}{}:
	default:
	}
}

// run makes the request and returns when it has ended. The calls that are open then have failed.
func (s *stream) run(url string, b *bearer) ending {
	ctx, cancel := context.WithCancel(context.Background()) //nolint:forbidigo // it is no one call's
	var receiving sync.WaitGroup
	receiving.Go(func() {
		defer s.cut()
		s.request(ctx, url, b)
	})
	tick := time.NewTicker(streamTick)
	defer tick.Stop()
	alive := true
	for ended := false; alive && !ended; {
		select {
		case <-tick.C:
			alive = s.tick()
		case <-s.cutOff:
			ended = true
		}
	}
	cancel()
	how := s.fail(alive)
	receiving.Wait()
	return how
}

// tick reports whether the stream is still of use.
func (s *stream) tick() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.watch
	if w.silent++; s.heard.Swap(false) {
		w.silent = 0
	}
	if w.idle++; s.waiting > 0 {
		w.idle = 0
	}
	switch {
	case w.asking:
		return w.silent < streamSilentTicks
	case w.retired && s.waiting == 0, w.idle >= streamIdleTicks:
		s.retireLocked()
	case w.unproven && len(s.open) > 0 && w.silent >= streamPingTicks:
		s.pingLocked()
	}
	return true
}

// fail ends the sending and the open calls, and returns how the stream has ended.
func (s *stream) fail(alive bool) ending {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out.Reset()
	s.endLocked(io.ErrClosedPipe)
	lost := s.waiting
	for _, answer := range s.open {
		if answer != nil {
			close(answer)
		}
	}
	s.open, s.waiting = nil, 0
	switch {
	case !alive || !s.watch.worked:
		return endedUseless
	case s.watch.retired && lost == 0:
		return endedInOrder
	default:
		return endedCut
	}
}

// request returns when the stream has ended. Why does not matter: the plain calls that follow are
// told whatever is wrong.
func (s *stream) request(ctx context.Context, url string, b *bearer) {
	url += fairleadv1connect.StreamServiceCallProcedure
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, s)
	if err != nil {
		return
	}
	req.Header.Set("Content-Type", streamType)
	req.Header.Set("Accept-Encoding", "identity") // a proxy that compresses holds answers back
	b.sign(req.Header)
	resp, err := b.next.Do(req)
	if err != nil {
		return
	}
	// A transport that waits for room to send does not look at the context.
	release := sync.OnceFunc(func() { _ = resp.Body.Close() }) // nothing more of it is wanted
	context.AfterFunc(ctx, release)
	defer release()
	if resp.StatusCode == http.StatusOK && mediaType(resp.Header) == streamType {
		s.receive(resp.Body)
	}
}

// receive hands out the answers in body, until it ends or holds something else.
func (s *stream) receive(body io.Reader) {
	in := bufio.NewReaderSize(hearing{body, &s.heard}, streamReadBytes)
	var envelope [envelopeBytes]byte
	var data bytes.Buffer
	for {
		if _, err := io.ReadFull(in, envelope[:]); err != nil {
			return
		}
		size := int64(binary.BigEndian.Uint32(envelope[1:]))
		if size > readBytesMax {
			return
		}
		if data.Reset(); data.Cap() > streamUnsentBytesMax {
			data = bytes.Buffer{}
		}
		if _, err := io.CopyN(&data, in, size); err != nil {
			return
		}
		if envelope[0] != 0 {
			_, _ = in.Peek(1) // the last message: wait for the end, or HTTP/2 would reset the stream
			return
		}
		m := &fairleadv1.CallResponse{}
		if proto.Unmarshal(data.Bytes(), m) != nil {
			return
		}
		s.deliver(m)
	}
}

func (s *stream) deliver(m *fairleadv1.CallResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case m.GetId() != 0:
		s.answerLocked(m.GetId(), m)
	case m.GetClosing() != nil:
		for id := range s.open {
			if id > m.GetClosing().GetLastId() {
				s.answerLocked(id, nil)
			}
		}
		s.retireLocked()
	case m.GetTerms() != nil && s.end == nil:
		s.watch.worked, s.watch.asking = true, false
		if !s.watch.retired {
			s.terms.Store(m.GetTerms())
		}
	}
}

func (s *stream) answerLocked(id uint64, m *fairleadv1.CallResponse) {
	if answer := s.open[id]; answer != nil {
		answer <- m
		s.waiting--
	}
	delete(s.open, id)
}

// hearing notes that bytes have come. A large answer on a slow link is no silence.
type hearing struct {
	io.Reader
	heard *atomic.Bool
}

func (h hearing) Read(p []byte) (int, error) {
	n, err := h.Reader.Read(p)
	h.heard.Store(true)
	return n, err
}
