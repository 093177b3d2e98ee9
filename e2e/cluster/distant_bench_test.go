package cluster

import (
	"bytes"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

// BenchmarkDistantPythonWorker runs a backlog of 0.2 s jobs on a Python worker that is 60 ms away
// from its gateway. It reports how many of the 8 slots are busy. The other cell's tenant is idle,
// but a shared worker holds a slot for it.
func BenchmarkDistantPythonWorker(b *testing.B) {
	harness.NeedCluster(b)
	b.Run("pinned", func(b *testing.B) { measureDistantWorker(b, "FAIRLEAD_WORKER_CELL=cell-a") })
	b.Run("shared", func(b *testing.B) { measureDistantWorker(b) })
}

func measureDistantWorker(b *testing.B, env ...string) {
	c := harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme", "globex"},
		Placed:  map[string]string{"acme": "cell-a", "globex": "cell-b"},
	})
	for range 2 {
		jobs := slices.Repeat([]client.Job{{Operation: "sleep"}}, 500)
		if _, err := c.Client("acme").SubmitAll(b.Context(), jobs); err != nil {
			b.Fatal(err)
		}
	}

	cfg := c.ClientConfig("worker")
	relay := startRelay(b, strings.TrimPrefix(cfg.Addr, "https://"), 60*time.Millisecond)
	cmd := exec.CommandContext(b.Context(), "python3", "-B", "../sdk/drivers/busy.py")
	cmd.Stderr = b.Output()
	cmd.Env = slices.Concat(env, []string{
		"PYTHONPATH=../../dataplane/python/src", "FAIRLEAD_ADDR=https://" + relay,
		"FAIRLEAD_CA_FILE=" + cfg.CAFile, "FAIRLEAD_TOKEN=" + string(cfg.Token),
	})
	out, err := cmd.Output()
	if err != nil {
		b.Fatal(err)
	}

	busy, err := strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
	if err != nil || busy == 0 {
		b.Fatalf("the worker printed %q, want its busy slots", out)
	}
	b.ReportMetric(busy, "busy-slots")
}

// startRelay returns an address that leads to target with the given round trip.
func startRelay(b *testing.B, target string, roundTrip time.Duration) string {
	listener, dial, ctx := harness.Listen(b), harness.Dialer(b), b.Context()
	b.Cleanup(func() { _ = listener.Close() })

	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := dial(ctx, "tcp", target)
			if err != nil {
				_ = near.Close()
				continue
			}
			go copyLate(far, near, roundTrip/2)
			go copyLate(near, far, roundTrip/2)
		}
	}()
	return listener.Addr().String()
}

// copyLate writes what it reads after a delay, and closes dst when src has ended.
func copyLate(dst, src net.Conn, delay time.Duration) {
	type packet struct {
		due  <-chan time.Time
		data []byte
	}
	packets := make(chan packet, 1024)
	go func() {
		defer close(packets)
		for buffer := make([]byte, 64<<10); ; {
			n, err := src.Read(buffer)
			if err != nil {
				return
			}
			packets <- packet{time.After(delay), bytes.Clone(buffer[:n])}
		}
	}()

	for p := range packets {
		<-p.due
		_, _ = dst.Write(p.data) // after a failure, the other direction closes src
	}
	_ = dst.Close()
}
