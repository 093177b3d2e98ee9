package bench

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// refusalRateEnv sets the server's refusal-rate and adds stormTenant.
const (
	refusalRateEnv = "FAIRLEAD_BENCH_REFUSAL_RATE"
	stormTenant    = "storm"
)

// startStorm returns a server, and a view of it for a tenant limited to one job per second.
func startStorm(b *testing.B, refusalRate int64) (s, limited *server) {
	b.Helper()
	b.Setenv(refusalRateEnv, strconv.FormatInt(refusalRate, 10))
	s = startServer(b)
	conn, err := client.Dial(client.Config{Addr: s.API, Token: client.Token(s.Keys["admin"])})
	if err != nil {
		b.Fatal(err)
	}
	defer conn.Close()
	tenants := fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
	_, err = tenants.UpdateTenant(b.Context(), &fairleadv1.UpdateTenantRequest{
		Id: stormTenant, Terms: map[string]int64{"submit_rate": 1, "request_rate": 1e8},
	})
	if err != nil {
		b.Fatal(err)
	}
	limited = new(*s)
	limited.TenantKey = client.Token(s.Keys[stormTenant])
	return s, limited
}

// BenchmarkRefusal reports the server's CPU time per rejection, relative to an echo. It covers a
// retried job, and a new idempotency key, for which the gateway must ask the cell. Rejections are
// not delayed, so both sides keep the server equally busy.
func BenchmarkRefusal(b *testing.B) {
	_, s := startStorm(b, 0)
	echo, c := s.submit(b, s.Echo, client.ProtocolHTTP2), s.service(b, s.API, client.ProtocolHTTP2)
	echo.cpu = func() time.Duration { return s.cpu(b) }
	for b.Loop() {
		for name, retries := range map[string]bool{"retry": true, "new-key": false} {
			refusals, jobs := echo, make([]*fairleadv1.JobSpec, callers)
			refusals.do = func(i int) error {
				if jobs[i] == nil || !retries {
					jobs[i] = spec()
				}
				_, err := c.Submit(b.Context(), &fairleadv1.SubmitRequest{Job: jobs[i]})
				if connect.CodeOf(err) == connect.CodeResourceExhausted {
					return nil
				}
				jobs[i] = nil
				return err
			}
			of, to := compare(b, refusals, echo, 2**flagTime)
			b.ReportMetric(float64(of.cpuEach())/float64(to.cpuEach()), "echoes/"+name)
		}
	}
}

// BenchmarkStorm reports the effect of 64 callers without backoff on another tenant's throughput
// and p99 latency. The baseline is one caller with backoff.
func BenchmarkStorm(b *testing.B) {
	s, limited := startStorm(b, gateway.RefusalRateDefault)
	c := limited.service(b, s.API, client.ProtocolHTTP2)
	full := s.submit(b, s.API, client.ProtocolHTTP2)
	var goodput [2]loadResult
	var took [2][]time.Duration
	for b.Loop() {
		for round := range 4 * *flagRounds {
			side := (round + 1) / 2 % 2 // calm, storm, storm, calm: this order cancels drift
			stop := keepSubmitting(b.Context(), c, side == 1)
			for end := time.Now().Add(*flagTime / 2); time.Now().Before(end); {
				began := time.Now()
				if err := full.do(0); err != nil {
					b.Fatal(err)
				}
				took[side] = append(took[side], time.Since(began))
				harness.Pause(b, 2*time.Millisecond)
			}
			goodput[side].add(full.run(b, *flagTime/2))
			stop()
		}
	}
	p99 := func(side int) time.Duration {
		slices.Sort(took[side])
		return took[side][len(took[side])*99/100]
	}
	b.Logf("calm: %.0f jobs/s, p99 %v; in the storm: %.0f jobs/s, p99 %v",
		goodput[0].rate(), p99(0), goodput[1].rate(), p99(1))
	b.ReportMetric(goodput[1].rate()/goodput[0].rate(), "goodput/calm")
	b.ReportMetric(float64(p99(1))/float64(p99(0)), "p99/calm")
}

// keepSubmitting submits jobs with new idempotency keys, which cost the most to reject, until stop
// is called. It submits in a storm or once a second, and returns once a storm's rejections are
// being delayed.
func keepSubmitting(
	ctx context.Context, c fairleadv1connect.JobServiceClient, storm bool,
) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	n, rest := 1, time.Second
	if storm {
		n, rest = callers, 0
	}
	var running sync.WaitGroup
	var calls atomic.Int64
	for range n {
		running.Go(func() {
			for ctx.Err() == nil {
				_, _ = c.Submit(ctx, &fairleadv1.SubmitRequest{Job: spec()})
				calls.Add(1)
				_ = client.Pause(ctx, rest)
			}
		})
	}
	for storm && calls.Load() < 3*gateway.RefusalRateDefault && ctx.Err() == nil {
		_ = client.Pause(ctx, 10*time.Millisecond)
	}
	return func() { cancel(); running.Wait() }
}
