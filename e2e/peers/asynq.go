package main

import (
	"context"
	"time"

	"github.com/hibiken/asynq"
)

type asynqQueue struct {
	redis  asynq.RedisClientOpt
	client *asynq.Client
}

func startAsynq(ctx context.Context, s *server) (queue, error) {
	redis := asynq.RedisClientOpt{Addr: s.addr(), PoolSize: callers}
	q := asynqQueue{redis, asynq.NewClient(redis)}
	s.onClose(func() { _ = q.client.Close() })
	cmd := s.command(ctx, "redis-server", "--bind", loopback, "--port", s.port, "--save", "",
		"--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
	return q, s.start(ctx, cmd, q.client.Ping)
}

func (q asynqQueue) submit(ctx context.Context, _ sender, payloads ...[]byte) error {
	for _, p := range payloads {
		if _, err := q.client.EnqueueContext(ctx, asynq.NewTask(operation, p)); err != nil {
			return err
		}
	}
	return nil
}

func (q asynqQueue) work(ctx context.Context, slots int, handle func([]byte)) error {
	w := asynq.NewServer(q.redis, asynq.Config{
		Concurrency: slots, TaskCheckInterval: time.Millisecond, LogLevel: asynq.FatalLevel,
	})
	err := w.Start(asynq.HandlerFunc(func(_ context.Context, t *asynq.Task) error {
		handle(t.Payload())
		return nil
	}))
	if err != nil {
		return err
	}
	<-ctx.Done()
	w.Shutdown()
	return nil
}
