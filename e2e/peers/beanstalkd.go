package main

import (
	"context"
	"fmt"
	"net/textproto"
	"strings"
)

// beanstalkd uses three commands of the text protocol. Payloads here are one line each.
type beanstalkd struct {
	server *server
	idle   chan *textproto.Conn // for submissions
}

func startBeanstalkd(ctx context.Context, s *server) (queue, error) {
	cmd := s.command(ctx, "beanstalkd", "-l", loopback, "-p", s.port, "-b", s.dir, "-f0")
	if err := s.start(ctx, cmd, nil); err != nil {
		return nil, err
	}
	q := beanstalkd{s, make(chan *textproto.Conn, callers)}
	for range callers {
		c, err := q.dial(ctx)
		if err != nil {
			return nil, err
		}
		q.idle <- c
	}
	return q, nil
}

// dial returns a connection that closes when ctx ends.
func (q beanstalkd) dial(ctx context.Context) (*textproto.Conn, error) {
	conn, err := q.server.dial(ctx)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return textproto.NewConn(conn), nil
}

// ask sends a command, checks the first word of the answer, and returns the second.
func ask(c *textproto.Conn, want, format string, args ...any) (string, error) {
	if err := c.PrintfLine(format, args...); err != nil {
		return "", err
	}
	line, err := c.ReadLine()
	if err != nil {
		return "", err
	}
	got, rest, _ := strings.Cut(line, " ")
	if got != want {
		return "", fmt.Errorf("beanstalkd answered %q, want %s", line, want)
	}
	id, _, _ := strings.Cut(rest, " ")
	return id, nil
}

func (q beanstalkd) submit(_ context.Context, _ sender, payloads ...[]byte) error {
	c := <-q.idle
	defer func() { q.idle <- c }()
	for _, p := range payloads {
		if _, err := ask(c, "INSERTED", "put 0 0 60 %d\r\n%s", len(p), p); err != nil {
			return err
		}
	}
	return nil
}

func (q beanstalkd) work(ctx context.Context, slots int, handle func([]byte)) error {
	return parallel(ctx, slots, func(ctx context.Context, _ int) error {
		c, err := q.dial(ctx)
		if err != nil {
			return err
		}
		for {
			id, err := ask(c, "RESERVED", "reserve")
			if err != nil {
				return err
			}
			body, err := c.ReadLineBytes()
			if err != nil {
				return err
			}
			handle(body)
			if _, err := ask(c, "DELETED", "delete %s", id); err != nil {
				return err
			}
		}
	})
}
