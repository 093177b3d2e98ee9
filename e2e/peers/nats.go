package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type natsQueue struct{ js jetstream.JetStream }

func startNATS(ctx context.Context, s *server, synced bool) (queue, error) {
	// The server is a tool of this module, not an import, so that vet and lint need not compile it.
	program, err := exec.CommandContext(ctx, "go", "tool", "-n", "nats-server").Output()
	if err != nil {
		return nil, fmt.Errorf("building nats-server, which works only in e2e/peers: %w", err)
	}
	interval := "2m"
	if synced {
		interval = "always"
	}
	config := fmt.Appendf(nil, "listen: %q\njetstream {store_dir: %q, sync_interval: %q}\n",
		s.addr(), s.dir, interval)
	if err := os.WriteFile(filepath.Join(s.dir, "nats.conf"), config, 0o600); err != nil {
		return nil, err
	}
	cmd := s.command(ctx, strings.TrimSpace(string(program)), "-c", "nats.conf")
	if err := s.start(ctx, cmd, nil); err != nil {
		return nil, err
	}
	conn, err := nats.Connect(s.addr(), nats.NoReconnect())
	if err != nil {
		return nil, err
	}
	s.onClose(conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		return nil, err
	}
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{
		Name: operation, Storage: jetstream.FileStorage, Retention: jetstream.WorkQueuePolicy,
	})
	return natsQueue{js}, err
}

func (q natsQueue) submit(ctx context.Context, _ sender, payloads ...[]byte) (err error) {
	acks := make([]jetstream.PubAckFuture, len(payloads))
	for i, p := range payloads {
		if acks[i], err = q.js.PublishAsync(operation, p); err != nil {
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
	consumer, err := q.js.CreateConsumer(ctx, operation, jetstream.ConsumerConfig{Durable: "worker"})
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
