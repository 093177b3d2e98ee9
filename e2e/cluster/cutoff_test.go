package cluster

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// leaveWithin is how soon clients and workers must have left a gateway that is cut off.
const leaveWithin = 30 * time.Second

// tcpService is a [client.Dialer] that acts like a Kubernetes Service. It leaves open connections
// alone, and sends new ones to the first healthy gateway, or else to the last one.
type tcpService struct {
	t       *testing.T
	cluster *harness.Cluster
	dials   atomic.Int64
}

func (s *tcpService) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	s.dials.Add(1)
	gateways := s.cluster.Agents("gateway")
	for len(gateways) > 1 && !passesHealthCheck(s.cluster, gateways[0]) {
		gateways = gateways[1:]
	}
	return harness.Dialer(s.t)(ctx, network, gateways[0].API())
}

func passesHealthCheck(c *harness.Cluster, a *harness.Agent) bool {
	_, err := c.TryCLI(nil, "health", "--addr", "https://"+a.API())
	return err == nil
}

// clients returns an HTTP/1.1 and an HTTP/2 client of acme. Neither retries.
func (s *tcpService) clients() (clients []*client.Client) {
	for _, protocol := range []client.Protocol{client.ProtocolHTTP1, client.ProtocolHTTP2} {
		cfg := s.cluster.ClientConfig("acme")
		cfg.Dialer, cfg.Protocol, cfg.AttemptsMax = s, protocol, 1
		c, err := client.New(cfg)
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(c.Close)
		clients = append(clients, c)
	}
	return clients
}

// startLongJob starts a shared worker with the default lease and the longest poll, and waits until
// it runs a job. The job lasts until finish is called. The worker also runs the operation "short".
func (s *tcpService) startLongJob(acme *client.Client) (id string, finish, stop func()) {
	t, started, finished := s.t, make(chan struct{}, 1), make(chan struct{})
	registry := worker.NewRegistry()
	worker.Handle(registry, "short", func(context.Context, *worker.Job[any]) error { return nil })
	worker.Handle(registry, "long", func(ctx context.Context, _ *worker.Job[any]) error {
		started <- struct{}{}
		select {
		case <-finished:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})

	cfg := s.cluster.ClientConfig("worker")
	cfg.Dialer = s
	w, err := worker.New(worker.Config{
		Client: cfg, Slots: 4, PollWait: time.Minute, Logger: slog.New(slog.DiscardHandler),
	}, registry)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := w.Run(ctx); err != nil {
			t.Errorf("the worker failed: %v", err)
		}
	})
	t.Cleanup(running.Wait)

	// With a single attempt, a lost lease fails the job.
	long := client.Job{Operation: "long", Retry: client.RetryPolicy{AtMostOnce: true}}
	id = submitRepeated(t, acme, long, 1)[0]
	<-started
	return id, func() { close(finished) }, func() { cancel(); running.Wait() }
}

// submitFor submits with each client five times a second, and returns the latest round's errors.
func submitFor(t *testing.T, d time.Duration, clients []*client.Client) []error {
	errs := make([]error, len(clients))
	var submitting sync.WaitGroup
	for i, c := range clients {
		submitting.Go(func() {
			for end := time.Now().Add(d); time.Now().Before(end); {
				_, errs[i] = c.Submit(t.Context(), client.Job{Operation: "unserved"})
				sleep(t.Context(), 200*time.Millisecond)
			}
		})
	}
	submitting.Wait()
	return errs
}

// submitOnce makes one plain submission, optionally with the header of an HTTP load balancer.
func submitOnce(t *testing.T, c *harness.Cluster, proxied bool) error {
	cfg := c.ClientConfig("acme")
	cfg.Protocol = client.ProtocolHTTP1
	conn, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer conn.Close()

	ctx, info := connect.NewClientContext(t.Context())
	if proxied {
		info.RequestHeader().Set("X-Forwarded-For", "192.0.2.1")
	}
	jobs := rpc.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
	_, err = jobs.Submit(ctx, &pb.SubmitRequest{Job: &pb.JobSpec{Operation: "unserved"}})
	return err
}

func wantAccepted(t *testing.T, when string, errs []error) {
	t.Helper()
	for i, err := range errs {
		if err != nil {
			t.Errorf("%s, the HTTP/%d client fails: %v", when, i+1, err)
		}
	}
}

func cutFromCluster(c *harness.Cluster, gateway *harness.Agent) {
	for _, a := range slices.Concat(c.Agents("control"), c.Agents("cell")) {
		gateway.Host.Cut(a.Host)
	}
}

// startBehindService starts a cluster with acme in a cell of three replicas, and a second cell.
func startBehindService(t *testing.T, gateways int) (*harness.Cluster, *tcpService) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Gateways: gateways, Cells: map[string]int{pool: 3, "cell-b": 1},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": pool},
		Network: harness.NewNetwork(t),
	})
	return c, &tcpService{t: t, cluster: c}
}

func TestClientsLeaveACutOffGateway(t *testing.T) {
	simulated.Run(t, testClientsLeaveACutOffGateway)
}

func testClientsLeaveACutOffGateway(t *testing.T) {
	c, service := startBehindService(t, 2)
	first := c.Agent("gateway-1")
	witness, err := client.New(c.Agent("gateway-2").ClientConfig(c.ClientConfig("acme").Token))
	if err != nil {
		t.Fatal(err)
	}
	defer witness.Close()

	// A worker extends its leases every ten seconds. The cut comes just after that, or just before.
	for _, phase := range []time.Duration{time.Second, 9 * time.Second} {
		first.Healthy()
		clients := service.clients()
		long, finish, stop := service.startLongJob(witness)
		wantAccepted(t, "before the cut", submitFor(t, phase, clients))

		cutFromCluster(c, first)
		harness.Pause(t, time.Second)
		short := submitRepeated(t, witness, client.Job{Operation: "short"}, 1)[0]
		wantAccepted(t, "after the cut", submitFor(t, leaveWithin-time.Second, clients))
		if j, err := witness.Get(t.Context(), short); err != nil || !client.Ended(j.GetState()) {
			t.Errorf("the worker has not run a new job, which is %v (%v)", j.GetState(), err)
		}

		finish()
		first.Host.Network().Heal()
		awaitSuccesses(t, witness, []string{long})
		stop()
	}
}

func TestOnlyGatewayIsCutOff(t *testing.T) { simulated.Run(t, testOnlyGatewayIsCutOff) }

func testOnlyGatewayIsCutOff(t *testing.T) {
	c, service := startBehindService(t, 1)
	gateway, acme, clients := c.Agent("gateway-1"), c.Client("acme"), service.clients()
	long, finish, stop := service.startLongJob(acme)
	defer stop()

	cutFromCluster(c, gateway)
	submitFor(t, 15*time.Second, clients)
	finish()
	for _, err := range submitFor(t, time.Millisecond, clients) {
		wantCutOff(t, err)
	}

	gateway.Host.Network().Heal()
	awaitSuccesses(t, acme, []string{long})
	gateway.Healthy()
	awaitSuccesses(t, acme, submitRepeated(t, acme, client.Job{Operation: "short"}, 1))

	submitFor(t, 2*time.Second, clients)
	dials := service.dials.Load()
	wantAccepted(t, "after the link has returned", submitFor(t, 3*time.Second, clients))
	if n := service.dials.Load() - dials; n > 0 {
		t.Errorf("the gateway has recovered, but its clients reconnected %d times", n)
	}

	cutFromCluster(c, gateway)
	submitFor(t, 35*time.Second, clients)
	began := time.Now()
	wantCutOff(t, submitOnce(t, c, true))
	if took := time.Since(began); took > time.Second {
		t.Errorf("the rejection took %v, which delays a retry at another gateway", took)
	}
	gateway.Host.Network().Heal()
}

func wantCutOff(t *testing.T, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "this gateway is cut off") ||
		strings.Contains(err.Error(), pool) || client.AsError(err).Unknown {
		t.Errorf("a submission returns %v", err)
	}
}

func TestRequestsOutlastTheEndOfAnOutage(t *testing.T) {
	simulated.Run(t, testRequestsOutlastTheEndOfAnOutage)
}

// A client with few attempts relies on the gateway to hold each of them.
func testRequestsOutlastTheEndOfAnOutage(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1}, Tenants: []string{"acme"},
		Network: harness.NewNetwork(t), Env: []string{"FAIRLEAD_AGENT_PARK_MAX=15s"},
	})
	gateway, others := c.Agent("gateway-1"), slices.Concat(c.Agents("control"), c.Agents("cell"))
	clients := (&tcpService{t: t, cluster: c}).clients()

	const short, long = 15 * time.Second, 45 * time.Second
	outlast := func(outage string, lasts time.Duration, proxied bool, end func()) {
		var load sync.WaitGroup
		defer load.Wait()
		load.Go(func() { submitFor(t, lasts, clients) })
		harness.Pause(t, lasts)
		if passesHealthCheck(c, gateway) {
			t.Fatalf("during %s, the gateway is healthy", outage)
		}

		result := make(chan error, 1)
		go func() { result <- submitOnce(t, c, proxied) }()
		harness.Pause(t, time.Second)
		end()
		if err := <-result; err != nil {
			t.Errorf("a submission at the end of %s returns %v", outage, err)
		}
		gateway.Healthy()
	}

	cutFromCluster(c, gateway)
	outlast("a short stall", short, true, gateway.Host.Network().Heal)

	cutFromCluster(c, gateway)
	outlast("a cut link", long, false, gateway.Host.Network().Heal)

	for _, a := range others {
		a.Process.Kill()
	}
	outlast("the cluster's restart", long, true, func() {
		for _, a := range others {
			a.Launch()
		}
	})
}

func TestLesserFaultsCloseNoConnection(t *testing.T) {
	simulated.Run(t, testLesserFaultsCloseNoConnection)
}

func testLesserFaultsCloseNoConnection(t *testing.T) {
	c, service := startBehindService(t, 1)
	gateway, control, clients := c.Agent("gateway-1"), c.Agent("control-1"), service.clients()
	network := gateway.Host.Network()
	submitFor(t, time.Second, clients)

	dials := service.dials.Load()
	wantNoDials := func(during string) {
		if n := service.dials.Swap(dials) - dials; n > 0 {
			t.Errorf("during %s, clients reconnected %d times", during, n)
		}
	}

	for range 3 {
		cutFromCluster(c, gateway)
		harness.Pause(t, 3*time.Second)
		network.Heal()
		submitFor(t, 3*time.Second, clients)
	}
	wantNoDials("a flapping link")

	for _, a := range c.Replicas(pool) {
		gateway.Host.Cut(a.Host)
	}
	for _, err := range submitFor(t, 20*time.Second, clients) {
		if err == nil || !strings.Contains(err.Error(), "cell "+pool) {
			t.Errorf("during its cell's outage, a submission returns %v", err)
		}
	}
	network.Heal()
	wantNoDials("a cell's outage")

	leader := c.MustLead(pool)
	control.Process.Kill()
	c.Agent("cell-b-1").Process.Kill()
	wantAccepted(t, "without the control plane", submitFor(t, 15*time.Second, clients))
	wantNoDials("the control plane's outage")

	leader.Process.Kill()
	wantAccepted(t, "after an election", submitFor(t, 10*time.Second, clients))
	wantNoDials("an election in the last cell")
}
