package gossip

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// corruptingTransport precedes each packet with copies in which one of the first bytes is zero.
type corruptingTransport struct{ *fakeTransport }

func (t corruptingTransport) WriteTo(packet []byte, to string) (time.Time, error) {
	for i := range min(len(packet), 16) {
		corrupt := bytes.Clone(packet)
		corrupt[i] = 0
		_, _ = t.fakeTransport.WriteTo(corrupt, to) // it never fails
	}
	return t.fakeTransport.WriteTo(packet, to)
}

func TestCorruptPacketsAreIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		network := newNetwork()
		cfg := config(network, 2)
		cfg.Transport = corruptingTransport{network.open(address(2))}
		first, second := start(t, config(network, 1)), start(t, cfg)
		defer stop(t, first, second)

		time.Sleep(3 * time.Minute)
		if !alive(first, 1, 2) {
			t.Errorf("the members are %+v, want both alive", first.Members())
		}
	})
}

func TestStreamsRejectThePaddedVersion(t *testing.T) {
	network := newNetwork()
	peer, guard := network.open(address(2)), newVersionGuard(network.open(address(1)), "c-1")
	defer func() { _ = guard.Shutdown() }()

	// These return both ends of a stream, and the bytes that precede its version.
	accept := func() (own, other net.Conn, head string) {
		other, _ = peer.DialTimeout(address(1), time.Minute)
		return <-guard.StreamCh(), other, "\xf4\x03c-1\x0a\x00\x00\x00\x02"
	}
	dial := func() (own, other net.Conn, head string) {
		own, _ = guard.DialTimeout(address(2), time.Minute)
		return own, <-peer.StreamCh(), "\x0a\x00\x00\x00\x02"
	}

	for _, open := range []func() (net.Conn, net.Conn, string){accept, dial} {
		for _, split := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader} {
			for version := range byte(2) {
				own, other, head := open()
				go func() {
					defer other.Close()
					_, _ = other.Write(append([]byte(head), version, 0)) // the reader may stop early
				}()

				_, err := io.ReadAll(split(own))
				own.Close()
				if (err != nil) != (version == paddedVersion) {
					t.Errorf("version %d after %q: got the error %v", version, head, err)
				}
			}
		}
	}
}
