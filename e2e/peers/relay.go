package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

// A relay holds at most relayReads reads of relayReadBytes in each direction, and then stops
// reading.
const (
	relayReadBytes = 64 << 10
	relayReads     = 1024
)

// network holds the round trips that relays add to a cluster. The zero value is plain loopback.
type network struct {
	servers time.Duration // between any two servers
	clients time.Duration // between a client or worker and the server that it calls
}

func loopbackAt(port int) string { return fmt.Sprintf("%s:%d", loopback, port) }

// behindRelay returns the port on which a process must listen, so that callers reach it at the
// public port with the given round trip.
func (s *server) behindRelay(
	ctx context.Context, public int, roundTrip time.Duration,
) (int, error) {
	if roundTrip == 0 {
		return public, nil
	}

	port, err := launch.FreePort()
	if err != nil {
		return 0, err
	}
	_, err = s.relay(ctx, loopbackAt(public), loopbackAt(port), roundTrip)
	return port, err
}

// relay forwards connections from one address to another until s is closed, and returns the
// address on which it listens.
func (s *server) relay(
	ctx context.Context, from, to string, roundTrip time.Duration,
) (string, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", from)
	if err != nil {
		return "", err
	}
	s.onClose(func() { _ = listener.Close() })

	go func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			callee, err := new(net.Dialer).DialContext(ctx, "tcp", to)
			if err != nil { // the process has not started yet
				_ = caller.Close()
				continue
			}
			go copyLate(callee, caller, roundTrip/2)
			go copyLate(caller, callee, roundTrip/2)
		}
	}()
	return listener.Addr().String(), nil
}

// copyLate writes what it reads after a delay, and reads on in the meantime. It closes dst when src
// has ended.
func copyLate(dst, src net.Conn, delay time.Duration) {
	type packet struct {
		due  time.Time
		data []byte
	}
	packets := make(chan packet, relayReads)
	go func() {
		defer close(packets)
		buffer := make([]byte, relayReadBytes)
		for {
			n, err := src.Read(buffer)
			if err != nil {
				return
			}
			packets <- packet{time.Now().Add(delay), bytes.Clone(buffer[:n])}
		}
	}()

	for p := range packets {
		<-time.After(time.Until(p.due))
		_, _ = dst.Write(p.data) // after a failure, the other direction closes src
	}
	_ = dst.Close()
}
