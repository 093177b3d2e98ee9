package launch

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports are chosen below the ephemeral range (from 32768 on Linux), so that a killed server finds
// its port free when it restarts.
const (
	PortMin = 20_000
	PortMax = 32_000
)

// blockPorts is the number of ports that a process claims at a time.
const blockPorts = 50

// portPicker hands out ports on which another process will listen a little later. Nothing shows that
// such a port is taken, so a picker claims a whole block by keeping the block's first port open.
type portPicker struct {
	mu        sync.Mutex
	claims    []*net.UDPConn
	next, end int // the rest of the newest block
}

var ports portPicker

// FreePort returns a loopback port that is free for TCP and UDP. It never returns a port twice, nor
// one that it has returned in another running process.
func FreePort() (int, error) { return ports.pick() }

func (p *portPicker) pick() (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	const tries = 1000
	for range tries {
		if p.next == p.end {
			p.claimLocked(PortMin + blockPorts*rand.IntN((PortMax-PortMin)/blockPorts))
			continue
		}

		port := p.next
		p.next++
		if isFree(port) {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free port between %d and %d on loopback", PortMin, PortMax)
}

// claimLocked makes the block that begins with a port the newest, unless it is taken.
func (p *portPicker) claimLocked(first int) {
	claim, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(loopback), Port: first})
	if err == nil {
		p.claims, p.next, p.end = append(p.claims, claim), first+1, first+blockPorts
	}
}

func isFree(port int) bool {
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(loopback), Port: port})
	if err != nil {
		return false
	}
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(loopback), Port: port})
	if err == nil {
		err = udp.Close()
	}
	return errors.Join(err, tcp.Close()) == nil
}
