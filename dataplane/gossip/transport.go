package gossip

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// paddedVersion is memberlist's obsolete encryption version, which no agent has ever sent.
	paddedVersion = 0
	// The label, and an encrypted message in a stream, each follow a type and a length.
	labelHeadBytes, messageHeadBytes = 2, 5
	// listenAttemptsMax limits the attempts to find a port that is free for both TCP and UDP.
	listenAttemptsMax = 10
)

var errPaddedVersion = errors.New("the message has an obsolete encryption version")

// listen opens the sockets of mc. If its port is 0, listen replaces that with the chosen one.
func listen(mc *memberlist.Config) (*memberlist.NetTransport, error) {
	cfg := &memberlist.NetTransportConfig{
		BindAddrs: []string{mc.BindAddr}, BindPort: mc.BindPort, Logger: mc.Logger,
	}
	sockets, err := memberlist.NewNetTransport(cfg)
	if mc.BindPort != 0 {
		return sockets, err
	}

	for attempts := 1; err != nil && attempts < listenAttemptsMax; attempts++ {
		sockets, err = memberlist.NewNetTransport(cfg)
	}
	if err != nil {
		return nil, err
	}
	mc.BindPort = sockets.GetAutoBindPort()
	mc.AdvertisePort = mc.BindPort
	return sockets, nil
}

// versionGuard is a transport that rejects messages with paddedVersion. memberlist 0.6.0 does not
// authenticate the version. If that byte of a valid message is changed, it removes padding that is
// not there, and then panics or parses a truncated message.
type versionGuard struct {
	memberlist.Transport

	labelBytes int // at the start of a packet or an accepted stream
	packets    chan *memberlist.Packet
	streams    chan net.Conn
	stop       chan struct{}
	stopping   sync.Once
	relays     sync.WaitGroup
}

func newVersionGuard(next memberlist.Transport, label string) *versionGuard {
	g := &versionGuard{
		Transport: next, labelBytes: labelHeadBytes + len(label),
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
		stop: make(chan struct{}),
	}
	g.relays.Go(g.relayPackets)
	g.relays.Go(g.relayStreams)
	return g
}

func (g *versionGuard) relayPackets() {
	for {
		select {
		case p := <-g.Transport.PacketCh():
			if len(p.Buf) > g.labelBytes && p.Buf[g.labelBytes] == paddedVersion {
				continue
			}
			select {
			case g.packets <- p:
			case <-g.stop:
			}
		case <-g.stop:
			return
		}
	}
}

func (g *versionGuard) relayStreams() {
	for {
		select {
		case c := <-g.Transport.StreamCh():
			select {
			case g.streams <- &guardedStream{Conn: c, untilVersion: g.labelBytes + messageHeadBytes}:
			case <-g.stop:
				_ = c.Close() // nothing was written
			}
		case <-g.stop:
			return
		}
	}
}

// PacketCh implements [memberlist.Transport].
func (g *versionGuard) PacketCh() <-chan *memberlist.Packet { return g.packets }

// StreamCh implements [memberlist.Transport].
func (g *versionGuard) StreamCh() <-chan net.Conn { return g.streams }

// DialTimeout implements [memberlist.Transport]. A response has no label.
func (g *versionGuard) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	c, err := g.Transport.DialTimeout(address, timeout)
	if err != nil {
		return nil, err
	}
	return &guardedStream{Conn: c, untilVersion: messageHeadBytes}, nil
}

// Shutdown implements [memberlist.Transport]. The relays stop last, because the sockets' readers
// may be waiting for them.
func (g *versionGuard) Shutdown() error {
	err := g.Transport.Shutdown()
	g.stopping.Do(func() { close(g.stop) })
	g.relays.Wait()
	return err
}

// guardedStream checks the version of the single message that memberlist reads from a stream.
type guardedStream struct {
	net.Conn

	untilVersion int // the bytes left before it; negative once it has passed
}

// Read implements [net.Conn].
func (s *guardedStream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	if 0 <= s.untilVersion && s.untilVersion < n && p[s.untilVersion] == paddedVersion {
		return 0, errPaddedVersion
	}
	s.untilVersion -= n
	return n, err
}
