package worker

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

const envRole = "FAIRLEAD_TEST_ROLE"

// playRole holds a connection to the test, which learns from its end that this process has ended.
func playRole(address string) int {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return 1
	}
	_, _ = io.Copy(io.Discard, conn)
	return 0
}

func TestShellLineKeepsItsQuotes(t *testing.T) {
	h, err := Exec(ExecConfig{Shell: `echo "a b"`})
	if err != nil {
		t.Fatal(err)
	}

	result, err := h(t.Context(), &Task{})
	if got := strings.TrimSpace(string(result.Body())); err != nil || got != `"a b"` {
		t.Errorf("got %s and the error %v", got, err)
	}
}

func TestCancellationEndsTheShellsProgram(t *testing.T) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	line := `set "` + envRole + "=" + listener.Addr().String() + `" && "` + os.Args[0] + `"`
	h, err := Exec(ExecConfig{Shell: line})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	running.Go(func() { _, _ = h(ctx, &Task{}) })

	deadline := time.Now().Add(30 * time.Second)
	_ = listener.SetDeadline(deadline)
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	cancel()
	_ = conn.SetDeadline(deadline)
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the program still runs")
	}
}
