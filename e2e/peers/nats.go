package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

type natsQueue struct {
	conns    []jetstream.JetStream // shared by the tenants in turn
	server   *server
	security natsSecurity
}

func startNATS(ctx context.Context, s *server, synced bool) (queue, error) {
	interval := "2m"
	if synced {
		interval = "always"
	}
	if err := launchNATS(ctx, s, interval, ""); err != nil {
		return nil, err
	}
	return dialNATS(ctx, s, 1, natsSecurity{})
}

// startNATSCluster starts three servers that sync every write. The client connects to the first.
func startNATSCluster(ctx context.Context, s *server, security natsSecurity) (queue, error) {
	members, routes, listens := []*server{s}, make([]string, replicas), make([]string, replicas)
	for i := range routes {
		port, err := launch.FreePort()
		if err != nil {
			return nil, err
		}
		routes[i] = loopbackAt(port)
		if port, err = s.behindRelay(ctx, port, s.network.servers); err != nil {
			return nil, err
		}
		listens[i] = loopbackAt(port)
		if port, err = launch.FreePort(); err != nil {
			return nil, err
		}
		if i > 0 {
			members = append(members, s.addMember(port))
		}
	}
	for i, m := range members {
		cluster := fmt.Sprintf(
			`cluster {name: bench, listen: %q, advertise: %q, routes: ["nats://%s"], %s}`,
			listens[i], routes[i], strings.Join(routes, `", "nats://`), security.route)
		if err := launchNATS(ctx, m, "always", cluster+"\n"+security.client); err != nil {
			return nil, err
		}
	}
	if s.network.clients > 0 {
		var err error
		if s.clientAddr, err = s.relay(ctx, loopbackAt(0), s.addr(), s.network.clients); err != nil {
			return nil, err
		}
	}
	return dialNATS(ctx, s, replicas, security)
}

func launchNATS(ctx context.Context, s *server, syncInterval, settings string) error {
	// The server is a tool of this module, not an import, so that vet and lint need not compile it.
	program, err := exec.CommandContext(ctx, "go", "tool", "-n", "nats-server").Output()
	if err != nil {
		return fmt.Errorf("building nats-server, which works only in e2e/peers: %w", err)
	}
	name := filepath.Join(s.dir, "nats-"+s.port)
	config := fmt.Appendf(nil,
		"server_name: nats-%s\nlisten: %q\njetstream {store_dir: %q, sync_interval: %q}\n%s\n",
		s.port, s.addr(), name, syncInterval, settings)
	if err := os.WriteFile(name+".conf", config, 0o600); err != nil {
		return err
	}
	return s.start(ctx, s.command(ctx, strings.TrimSpace(string(program)), "-c", name+".conf"), nil)
}

// connectNATS opens n connections.
func connectNATS(s *server, n int, security natsSecurity) (natsQueue, error) {
	q := natsQueue{server: s, security: security}
	options := append([]nats.Option{nats.NoReconnect()}, security.dial...)
	for range n {
		conn, err := nats.Connect(cmp.Or(s.clientAddr, s.addr()), options...)
		if err != nil {
			return q, err
		}
		s.onClose(conn.Close)
		js, err := jetstream.New(conn)
		if err != nil {
			return q, err
		}
		q.conns = append(q.conns, js)
	}
	return q, nil
}

func dialNATS(ctx context.Context, s *server, replicas int, security natsSecurity) (queue, error) {
	q, err := connectNATS(s, 1, security)
	if err != nil {
		return nil, err
	}
	// A cluster does not answer until it has elected a leader.
	return q, until(ctx, func(ctx context.Context) error {
		_, err := q.conns[0].CreateStream(ctx, jetstream.StreamConfig{
			Name: operation, Storage: jetstream.FileStorage, Retention: jetstream.WorkQueuePolicy,
			Replicas: replicas,
		})
		return err
	})
}

func (q natsQueue) submit(ctx context.Context, from sender, payloads ...[]byte) (err error) {
	js := q.conns[from.tenant%len(q.conns)]
	acks := make([]jetstream.PubAckFuture, len(payloads))
	for i, p := range payloads {
		if acks[i], err = js.PublishAsync(operation, p); err != nil {
			return err
		}
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (q natsQueue) work(ctx context.Context, slots int, handle func([]byte)) error {
	consumer, err := q.conns[0].CreateConsumer(ctx, operation, jetstream.ConsumerConfig{Durable: "worker"})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return err
	}
	return parallel(ctx, slots, func(ctx context.Context, _ int) error {
		context.AfterFunc(ctx, messages.Stop)
		for {
			m, err := messages.Next()
			if err != nil {
				return err
			}
			handle(m.Data())
			if err := m.Ack(); err != nil {
				return err
			}
		}
	})
}
