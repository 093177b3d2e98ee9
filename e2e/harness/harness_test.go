package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	os.Exit(Main(m, map[string]Role{
		"count": func(ctx context.Context, args json.RawMessage) error {
			fmt.Fprintf(os.Stdout, "args %s\nready\nno end of line", args)
			<-ctx.Done()
			return nil
		},
		"fail": func(context.Context, json.RawMessage) error { return errors.New("on purpose") },
	}))
}

// A spawned role receives its arguments, prints complete lines and exits on request.
func TestSpawn(t *testing.T) {
	NeedSignals(t)
	lines := make(chan string, 10)
	p := Spawn(t, "count", map[string]int{"n": 3}, func(b []byte) { lines <- string(b) })
	for _, want := range []string{`args {"n":3}`, "ready"} {
		if got := <-lines; got != want {
			t.Fatalf("line %q, want %q", got, want)
		}
	}
	if code := p.Terminate(10 * time.Second); code != 0 {
		t.Fatalf("exit code %d after SIGTERM", code)
	}
	if len(lines) > 0 {
		t.Fatalf("received an incomplete line: %q", <-lines)
	}
	p.Kill() // killing an exited process is a no-op
}

// The exit code and the output of a failed role explain the failure.
func TestSpawnFailure(t *testing.T) {
	p := Spawn(t, "fail", nil, nil)
	code, err := p.Wait(10 * time.Second)
	if err != nil || code != 1 || !strings.Contains(p.Output(), "on purpose") {
		t.Fatalf("code %d, %v, output %q", code, err, p.Output())
	}
}

// A server keeps its address and API keys when it is paused, killed and restarted.
func TestServer(t *testing.T) {
	NeedSignals(t)
	s := NewServer(t, Config{Tenants: []string{"acme", "globex"}})
	first := s.Start()
	addr, key := s.Addr(), s.keys["acme"]
	s.Kill()
	again := s.Start()
	if s.Addr() != addr || s.keys["acme"] != key {
		t.Error("the address or a key changed over a restart")
	}
	s.Process().Pause()
	s.Process().Resume()
	if code := s.Process().Terminate(20 * time.Second); code != 0 {
		t.Errorf("exit code %d after SIGTERM", code)
	}
	t.Logf("ready after %v, and after %v on a state directory", first, again)
}

// Waiting for a server that cannot start fails immediately, with the reason.
func TestServerFailsToStart(t *testing.T) {
	s := NewServer(t, Config{Tenants: []string{"acme"}, Policy: "no-such-policy"})
	s.Launch()
	_, err := s.Ready()
	if !errors.Is(err, ErrEnded) || !strings.Contains(err.Error(), "no-such-policy") {
		t.Fatalf("got %v, want ErrEnded and the invalid policy's name", err)
	}
}
