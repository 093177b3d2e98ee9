package sdk

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

const (
	// submitEvery is the pause of each application between its jobs, as in drivers/paced.*.
	submitEvery = 200 * time.Millisecond
	// recoveredAfter is the number of consecutive jobs that show that an application has recovered.
	recoveredAfter = 5
)

// TestBalancers puts all load balancers in front of the same two gateways. Each has an application
// in every language, one that makes plain calls without retries, and a worker with a running job.
// It counts jobs. TestClientsLeaveACutOffGateway, in e2e/cluster, checks the times.
func TestBalancers(t *testing.T) {
	harness.NeedCluster(t)
	harness.NeedSignals(t)
	for _, program := range []string{"nginx", "haproxy", "node", "ruby"} {
		command(t, program)
	}
	interpreter(t)

	s := startBalancerScene(t)
	first, second := s.cluster.Agent("gateway-1"), s.cluster.Agent("gateway-2")
	s.awaitRecovery("the start", "ruby", "plain")

	for _, gateway := range []*harness.Agent{first, second} {
		equal(t, "the exit code of "+gateway.Name, gateway.Process.Terminate(patience), 0)
		s.relaunch(gateway)
	}
	s.awaitRecovery("a rolling restart", "ruby")

	// Each fault hits the gateway that has all of the TCP forwarder's connections by then.
	first.Process.Kill()
	s.awaitRecovery("a killed gateway", "ruby", "plain")
	s.relaunch(first)

	second.Host.Cut(s.cluster.Agent("control-1").Host, s.cluster.Agent("cell-a-1").Host)
	harness.Eventually(t, patience, "the gateway fails its health check", func() bool {
		harness.Pause(t, submitEvery)
		return !isHealthy(t.Context(), s.probes, second.API())
	})

	// nginx has no health checks, so it still sends every other call to that gateway. For half a
	// minute the gateway parks them, and an SDK's call can spend all of its time there by chance.
	s.applications["nginx/plain"].tolerated = "this gateway is cut off"
	s.awaitRecovery("a gateway that is cut off", "ruby", "plain", "nginx")

	second.Host.Network().Heal()
	s.audit()
}

// TestBalancersEndAbandonedPolls checks that a gateway learns of a worker's death. It would
// otherwise give a job to the dead worker's poll, and an at-most-once job would never run.
func TestBalancersEndAbandonedPolls(t *testing.T) {
	harness.NeedCluster(t)
	pki := filepath.Join(t.TempDir(), "pki")
	issueGatewayCertificate(t, pki, "gateway", "127.0.0.2")
	to := upstreams{caFile: filepath.Join(pki, "ca.crt"), tlsDir: filepath.Join(pki, "gateway")}
	certificate, err := tls.LoadX509KeyPair(to.tlsDir+"/agent.crt", to.tlsDir+"/agent.key")
	must(t, err)

	for _, name := range []string{"nginx", "haproxy"} {
		t.Run(name, func(t *testing.T) {
			var polls atomic.Int64
			hold := func(_ http.ResponseWriter, r *http.Request) {
				if n, _ := io.Copy(io.Discard, r.Body); n > 0 {
					polls.Add(1)
					<-r.Context().Done()
					polls.Add(-1)
				}
			}
			gateway := httptest.NewUnstartedServer(http.HandlerFunc(hold))
			gateway.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
			gateway.StartTLS()
			t.Cleanup(gateway.Close)

			to.addresses = [2]string{gateway.Listener.Addr().String(), gateway.Listener.Addr().String()}
			url := startBalancer(t, name, to)

			for _, protocol := range []client.Protocol{client.ProtocolHTTP1, client.ProtocolHTTP2} {
				ctx, disconnect := context.WithCancel(t.Context())
				c := to.client(t, protocol)
				go submitPlain(ctx, c, url, "", "{}")
				harness.Eventually(t, patience, "the poll opens", func() bool { return polls.Load() == 1 })

				// The load balancer's own timeout would end the poll after 90 seconds.
				disconnect()
				harness.Eventually(t, patience/2, "the poll ends over "+protocol.String(),
					func() bool { return polls.Load() == 0 })
			}
		})
	}
}

// balancerScene is a cluster with its load balancers, applications and workers.
type balancerScene struct {
	*testing.T
	cluster      *harness.Cluster
	probes       *http.Client
	witness      *client.Client          // calls the first gateway directly
	applications map[string]*application // by load balancer and language, as in nginx/go
	worked       map[string]*atomic.Int64
	longJobs     []string
	finish       chan struct{} // ends the long jobs
}

// application is a program that submits jobs without end.
type application struct {
	*driver
	checked   int    // the number of events of earlier faults
	tolerated string // an error with this text does not interrupt a recovery
	stop      func()
}

func startBalancerScene(t *testing.T) *balancerScene {
	c := harness.NewCluster(t, harness.ClusterConfig{
		Control: 1, Gateways: 2, Cells: map[string]int{"cell-a": 1}, Tenants: []string{"acme"},
		Network: harness.NewNetwork(t),
	})
	to := upstreams{caFile: c.CAFile(), tlsDir: c.TLSDir("gateway-1")}
	for i, gateway := range c.Agents(launch.RoleGateway) {
		issueGatewayCertificate(t, filepath.Dir(c.CAFile()), gateway.Name, gateway.IP)
		to.addresses[i] = gateway.API()
	}

	for _, a := range c.Agents("") {
		a.Launch()
	}
	c.Bootstrap()
	c.Populate()

	s := &balancerScene{
		T: t, cluster: c, probes: to.client(t, client.ProtocolHTTP1), witness: c.Client("acme"),
		applications: map[string]*application{}, worked: map[string]*atomic.Int64{},
		finish: make(chan struct{}),
	}
	for name := range balancers {
		url := startBalancer(t, name, to)
		s.startWorker(name, url)
		s.startApplications(name, url, to)
	}
	return s
}

// startWorker starts the worker for a load balancer's jobs, and gives it a job that keeps running.
func (s *balancerScene) startWorker(balancer, url string) {
	var started atomic.Bool
	worked, registry := new(atomic.Int64), worker.NewRegistry()
	worker.Handle(registry, balancer, func(context.Context, *worker.Job[any]) error {
		worked.Add(1)
		return nil
	})
	worker.Handle(registry, balancer+"-long", func(ctx context.Context, _ *worker.Job[any]) error {
		started.Store(true)
		select {
		case <-s.finish:
		case <-ctx.Done():
		}
		return ctx.Err()
	})

	cfg := s.cluster.ClientConfig("worker")
	cfg.Addr = url
	w, err := worker.New(worker.Config{
		Client: cfg, Slots: 64, DrainTimeout: time.Second, Logger: slog.New(slog.DiscardHandler),
		LeaseDuration: time.Hour, // so that none expires on a slow machine
	}, registry)
	must(s, err)
	s.worked[balancer] = worked
	s.background(func(ctx context.Context) {
		if err := w.Run(ctx); ctx.Err() == nil {
			s.Errorf("the worker behind %s has stopped: %v", balancer, err)
		}
	})

	long, err := s.witness.Submit(s.Context(), client.Job{
		Operation: balancer + "-long", ExecutionTimeout: time.Hour,
		Retry: client.RetryPolicy{AtMostOnce: true},
	})
	must(s, err)
	s.longJobs = append(s.longJobs, long.ID)
	harness.Eventually(s, patience, "the long job starts behind "+balancer, started.Load)
}

// background runs a function until the test ends or stop is called.
func (s *balancerScene) background(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })

	stop = func() {
		cancel()
		running.Wait()
	}
	s.Cleanup(stop)
	return stop
}

func (s *balancerScene) startApplications(balancer, url string, to upstreams) {
	cfg := s.cluster.ClientConfig("acme")
	cfg.Addr, cfg.RetryFor = url, patience

	retryFor := fmt.Sprint(patience.Seconds())
	gem := checkout(s, "dataplane/ruby/lib")
	for language, cmd := range map[string]*exec.Cmd{
		"python":     python(s, "drivers/paced.py", balancer, retryFor),
		"typescript": command(s, "node", "drivers/paced.mjs", balancer, retryFor),
		"ruby":       command(s, "ruby", "-I", gem, "drivers/paced.rb", balancer),
	} {
		d := &driver{t: s.T}
		cmd.Stdout = launch.Lines(d.record)
		cmd.Env = append(cmd.Env, "FAIRLEAD_ADDR="+url, "FAIRLEAD_TOKEN="+string(cfg.Token),
			"FAIRLEAD_CA_FILE="+cfg.CAFile)
		d.Process = harness.Start(s, balancer+"/"+language, cmd)
		s.applications[balancer+"/"+language] = &application{driver: d, stop: d.Kill}
	}

	sdk, err := client.New(cfg)
	must(s, err)
	s.Cleanup(sdk.Close)
	s.applications[balancer+"/go"] = s.repeat(func(ctx context.Context) event {
		return submitted(sdk.Submit(ctx, client.Job{Operation: balancer}))
	})

	plain := to.client(s.T, client.ProtocolHTTP1)
	s.applications[balancer+"/plain"] = s.repeat(func(ctx context.Context) event {
		return submitPlain(ctx, plain, url, cfg.Token, `{"job": {"operation": "`+balancer+`"}}`)
	})
}

// repeat starts an application in this process.
func (s *balancerScene) repeat(submit func(context.Context) event) *application {
	d := &driver{t: s.T}
	stop := s.background(func(ctx context.Context) {
		for client.Pause(ctx, submitEvery) == nil {
			e := submit(ctx)
			d.mu.Lock()
			d.events = append(d.events, e)
			d.mu.Unlock()
		}
	})
	return &application{driver: d, stop: stop}
}

// submitPlain makes one submission without an SDK.
func submitPlain(
	ctx context.Context, c *http.Client, url string, key client.Token, body string,
) event {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		url+"/fairlead.v1.JobService/Submit", strings.NewReader(body))
	if err != nil {
		return event{Message: err.Error()}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+string(key))

	resp, err := c.Do(req)
	if err != nil {
		return event{Message: err.Error()}
	}
	defer resp.Body.Close()

	var accepted struct{ JobID string }
	text, err := io.ReadAll(resp.Body)
	if err != nil || json.Unmarshal(text, &accepted) != nil || accepted.JobID == "" {
		return event{Message: fmt.Sprintf("%s: %.200q", resp.Status, text)}
	}
	return event{ID: accepted.JobID}
}

// relaunch starts a gateway, and waits for its health check as a rolling restart does.
func (s *balancerScene) relaunch(gateway *harness.Agent) {
	gateway.Launch()
	harness.Eventually(s, patience, gateway.Name+" is healthy", func() bool {
		return isHealthy(s.Context(), s.probes, gateway.API())
	})
}

// awaitRecovery waits until every application and worker makes progress after a fault. Only the
// languages and load balancers in mayFail may have had errors. The gem retries for just five
// seconds, which a busy machine can use up.
func (s *balancerScene) awaitRecovery(fault string, mayFail ...string) {
	s.Helper()
	began, before := time.Now(), map[string]int{}
	for name, a := range s.applications {
		before[name] = len(a.printed())
	}
	workedBefore := map[string]int64{}
	for balancer, worked := range s.worked {
		workedBefore[balancer] = worked.Load()
	}

	for _, name := range slices.Sorted(maps.Keys(s.applications)) {
		a := s.applications[name]
		harness.EventuallySucceeds(s, patience, name+" recovers from "+fault, func() error {
			return a.recovered(before[name])
		})
	}

	for balancer, worked := range s.worked {
		enough := workedBefore[balancer] + recoveredAfter
		harness.Eventually(s, patience, "the worker behind "+balancer+" recovers from "+fault,
			func() bool { return worked.Load() >= enough })
	}
	s.Logf("%s: all had recovered after %v", fault, time.Since(began).Round(time.Second))

	for _, name := range slices.Sorted(maps.Keys(s.applications)) {
		a := s.applications[name]
		events := a.printed()[a.checked:]
		a.checked += len(events)

		failed := slices.DeleteFunc(slices.Clone(events), func(e event) bool { return e.Message == "" })
		s.Logf("%s: %s: %d of %d failed", fault, name, len(failed), len(events))

		balancer, language, _ := strings.Cut(name, "/")
		excused := slices.Contains(mayFail, language) || slices.Contains(mayFail, balancer)
		if len(failed) > 0 && !excused {
			s.Errorf("during %s, %s failed: %s", fault, name, failed[0].Message)
		}
	}
}

// recovered returns nil if the latest calls have succeeded, apart from the first n events.
func (a *application) recovered(n int) error {
	events := a.printed()[n:]
	if len(events) < recoveredAfter {
		return fmt.Errorf("only %d calls have ended", len(events))
	}

	for _, e := range events[len(events)-recoveredAfter:] {
		tolerated := a.tolerated != "" && strings.Contains(e.Message, a.tolerated)
		if e.Message != "" && !tolerated {
			return fmt.Errorf("a call failed: %s", e.Message)
		}
	}
	return nil
}

// audit checks that every accepted job succeeds, and so do the jobs that ran through all faults.
func (s *balancerScene) audit() {
	close(s.finish)
	ids, accepted := s.longJobs, len(s.longJobs)
	for _, a := range s.applications {
		a.stop()
		for _, e := range a.printed() {
			if e.Message == "" {
				accepted++
			}
			if e.ID != "" {
				ids = append(ids, e.ID)
			}
		}
	}

	// The gem's jobs have no IDs here, so they are listed and counted.
	stored := 0
	for j, err := range s.witness.List(s.Context(), client.Filter{}) {
		must(s, err)
		ids = append(ids, j.GetId())
		stored++
	}
	if stored < accepted {
		s.Errorf("%d jobs were accepted, but only %d exist", accepted, stored)
	}

	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	slices.Sort(ids)
	jobs, err := s.witness.WaitAll(ctx, slices.Compact(ids))
	must(s, err)
	for _, j := range jobs {
		equal(s, "the state of "+j.String(), stateOf(j), "succeeded")
	}
	s.Logf("%d jobs, none lost", len(jobs))
}
