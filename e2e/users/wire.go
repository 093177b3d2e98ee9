package users

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/fairlead/fairlead/dataplane/client"
)

var errCut = errors.New("the network is down")

// A wire is a worker's link to the network, which can be cut.
type wire struct {
	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

// attach returns a configuration whose connections use the wire.
func (w *wire) attach(cfg client.Config) client.Config {
	if cfg.Dialer == nil {
		cfg.Dialer = new(net.Dialer)
	}
	cfg.Dialer = wireDialer{w, cfg.Dialer}
	return cfg
}

// A wireDialer opens connections that end when their wire is cut.
type wireDialer struct {
	wire    *wire
	network client.Dialer
}

func (d wireDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if d.wire.isCut() {
		return nil, errCut
	}

	conn, err := d.network.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if !d.wire.add(conn) {
		return nil, errors.Join(errCut, conn.Close())
	}
	return conn, nil
}

func (w *wire) isCut() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.down
}

func (w *wire) add(conn net.Conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.down {
		w.conns = append(w.conns, conn)
	}
	return !w.down
}

// cut closes the connections, and rejects new ones until restore.
func (w *wire) cut() {
	w.mu.Lock()
	conns := w.conns
	w.conns, w.down = nil, true
	w.mu.Unlock()

	for _, conn := range conns {
		_ = conn.Close() // it may be closed already
	}
}

func (w *wire) restore() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down = false
}
