package forward

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/cellstream"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/route"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// waitMax limits the wait for an expected event.
const waitMax = time.Minute

// authority issues certificates whose common name consists of the role and the agent.
type authority struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	pool *x509.CertPool
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{t: t, pool: x509.NewCertPool()}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	var err error
	if a.key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &a.key.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	if a.cert, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	a.pool.AddCert(a.cert)
	return a
}

func (a *authority) issue(name string) tls.Certificate {
	a.t.Helper()
	return a.issueUntil(name, time.Now().Add(time.Hour))
}

func (a *authority) issueUntil(name string, end time.Time) tls.Certificate {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: name}, NotAfter: end,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, &key.PublicKey, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

func peerOf(r *http.Request) (gateway.Peer, bool) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return gateway.Peer{}, false
	}
	role, name, _ := strings.Cut(r.TLS.PeerCertificates[0].Subject.CommonName, "/")
	return gateway.Peer{Role: role, Name: name}, true
}

// server is an agent over TLS.
type server struct {
	fairleadv1connect.UnimplementedJobServiceHandler
	fairleadv1connect.UnimplementedWorkerServiceHandler
	fairleadv1connect.UnimplementedClusterServiceHandler
	*httptest.Server
	name    string
	streams cellstream.Server

	mu     sync.Mutex
	stream int // the version that it offers
	leads  bool
	leader string
	term   uint64
	submit func(context.Context, *fairleadv1.SubmitRequest) (*fairleadv1.SubmitResponse, error)
	lease  func(context.Context, *fairleadv1.LeaseRequest) (*fairleadv1.LeaseResponse, error)
	told   []*fairleadv1.Outcome
	pieces chan string // the next message of SaveSnapshot
}

func (s *server) lead(leads bool, leader string, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leads, s.leader, s.term = leads, leader, term
}

func (s *server) Submit(
	ctx context.Context, r *fairleadv1.SubmitRequest,
) (*fairleadv1.SubmitResponse, error) {
	s.mu.Lock()
	submit := s.submit
	s.mu.Unlock()
	if submit != nil {
		return submit(ctx, r)
	}
	c, _ := gateway.CallerFrom(ctx)
	return &fairleadv1.SubmitResponse{
		JobId: s.name + " " + string(c.Tenant) + " " + r.GetJob().GetOperation(),
	}, nil
}

func (s *server) Lease(
	ctx context.Context, r *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	return s.lease(ctx, r)
}

func (s *server) Report(
	_ context.Context, r *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &fairleadv1.ReportResponse{}
	for _, o := range r.GetOutcomes() {
		s.told = append(s.told, o)
		out.Results = append(out.Results, &fairleadv1.OutcomeResult{
			State: fairleadv1.JobState_JOB_STATE_SUCCEEDED,
		})
	}
	return out, nil
}

func (s *server) SaveSnapshot(
	ctx context.Context, _ *fairleadv1.SaveSnapshotRequest,
	out *connect.ServerStream[fairleadv1.SaveSnapshotResponse],
) error {
	for {
		select {
		case piece, ok := <-s.pieces:
			if !ok {
				return nil
			}
			if err := out.Send(&fairleadv1.SaveSnapshotResponse{Data: []byte(piece)}); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *server) RestoreSnapshot(
	_ context.Context, in *connect.ClientStream[fairleadv1.RestoreSnapshotRequest],
) (*fairleadv1.RestoreSnapshotResponse, error) {
	n := 0
	for in.Receive() {
		n += len(in.Msg().GetData())
	}
	return &fairleadv1.RestoreSnapshotResponse{Index: uint64(n)}, in.Err()
}

// tlsCluster is a cluster with real TLS connections. The control plane has agents c-1 and c-2, and
// cell a has a-1 and a-2. The first of each leads.
type tlsCluster struct {
	servers map[string]*server
	gateway *httptest.Server
	fwd     *Forwarder
	ca      *authority
	dialed  atomic.Pointer[net.Conn] // the last stream
}

func newTLSCluster(t *testing.T, change ...func(*Config)) *tlsCluster {
	t.Helper()
	w := &tlsCluster{servers: map[string]*server{}, ca: newAuthority(t)}
	u := route.Update{
		Index: 1, Reset: true, Complete: true,
		Lanes: []route.Lane{{Tenant: "acme", Cell: "a", Epoch: 1}},
	}
	home := route.Cell{Name: "a", Phase: route.PhaseOpen}
	for _, name := range []string{"a-1", "a-2", "c-1", "c-2"} {
		s := w.start(t, name)
		r := route.Replica{Name: name, Address: s.Listener.Addr().String()}
		if name[0] == 'a' {
			home.Replicas = append(home.Replicas, r)
		} else {
			u.Control = append(u.Control, r)
		}
	}
	u.Cells = []route.Cell{home}
	table := route.NewTable().Apply(u)
	cfg := DefaultConfig()
	cfg.Log = quiet()
	// A busy machine must not look like one that hangs.
	cfg.ParkMax, cfg.ProbeSilence = waitMax, waitMax
	cfg.ProbeEvery = 50 * time.Millisecond
	cfg.Routes = func() *route.Table { return table }
	cert := w.ca.issue("gateway/g-1")
	cfg.Transport = func(gateway.Peer) http.RoundTripper { return w.transport(t, &cert) }
	cfg.Dial = func(ctx context.Context, _ gateway.Peer, address string) (net.Conn, error) {
		dialer := tls.Dialer{
			Config: &tls.Config{RootCAs: w.ca.pool, Certificates: []tls.Certificate{cert}},
		}
		conn, err := dialer.DialContext(ctx, "tcp", address)
		w.dialed.Store(&conn)
		return conn, err
	}
	for _, f := range change {
		f(&cfg)
	}
	var err error
	if w.fwd, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	mux, err := gateway.Mux(nil, w.fwd.Mounts()...)
	if err != nil {
		t.Fatal(err)
	}
	dir := fakeDirectory{
		"s":        tenantKey(cell.PermissionSubmit, cell.PermissionRead),
		"platform": platformKey(cell.Permissions()...),
	}
	w.gateway = httptest.NewUnstartedServer(nil)
	w.gateway.Config = gateway.Server(open(t, dir,
		func(c *gateway.Config) { c.Calls = w.fwd }).Handler(mux))
	w.gateway.EnableHTTP2 = true
	w.gateway.TLS = &tls.Config{Certificates: []tls.Certificate{w.ca.issue("gateway/g-1")}}
	w.gateway.StartTLS()
	t.Cleanup(func() {
		w.gateway.CloseClientConnections()
		w.gateway.Close()
		w.fwd.Close()
		w.fwd.Wait()
	})
	return w
}

// transport returns a TLS transport with an optional client certificate.
func (w *tlsCluster) transport(t *testing.T, cert *tls.Certificate) *http.Transport {
	t.Helper()
	config := &tls.Config{RootCAs: w.ca.pool, MinVersion: tls.VersionTLS13}
	if cert != nil {
		config.Certificates = []tls.Certificate{*cert}
	}
	rt := &http.Transport{
		TLSClientConfig: config, ForceAttemptHTTP2: true, DisableCompression: true,
		ExpectContinueTimeout: waitMax,
	}
	t.Cleanup(rt.CloseIdleConnections)
	return rt
}

func (w *tlsCluster) start(t *testing.T, name string) *server {
	t.Helper()
	prefix := name[:1]
	s := &server{
		name: name, leads: name == prefix+"-1", leader: prefix + "-1", term: 1,
		pieces: make(chan string, 10),
	}
	mux := http.NewServeMux()
	mux.Handle(fairleadv1connect.NewJobServiceHandler(s, gateway.HandlerOptions()...))
	mux.Handle(fairleadv1connect.NewWorkerServiceHandler(s, gateway.HandlerOptions()...))
	mux.Handle(fairleadv1connect.NewClusterServiceHandler(s, gateway.HandlerOptions()...))
	mux.Handle(gateway.PathLeader, gateway.LeaderHandler(func() gateway.LeaderStatus {
		s.mu.Lock()
		defer s.mu.Unlock()
		return gateway.LeaderStatus{
			Name: name, Open: true, Leader: s.leads, LeaderName: s.leader, Term: s.term,
			Stream: s.stream,
		}
	}))
	decoder, err := gateway.NewDecoder(gateway.DecoderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	h, err := gateway.AgentEndpoint(gateway.AgentEndpointConfig{
		Peer: peerOf, Leads: func() (bool, string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.leads, s.leader
		}, Streams: &s.streams, Calls: gateway.NewServices(s, s, decoder, nil),
	}, decoder.Handler(mux))
	if err != nil {
		t.Fatal(err)
	}
	s.Server = httptest.NewUnstartedServer(h)
	s.EnableHTTP2 = true
	s.TLS = &tls.Config{
		Certificates: []tls.Certificate{w.ca.issue("cell/" + name)}, ClientCAs: w.ca.pool,
		ClientAuth: tls.VerifyClientCertIfGiven, MinVersion: tls.VersionTLS13,
	}
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // connections are broken on purpose
	s.StartTLS()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	w.servers[name] = s
	return s
}

func (w *tlsCluster) jobs(
	t *testing.T, opts ...connect.ClientOption,
) fairleadv1connect.JobServiceClient {
	t.Helper()
	hc := &http.Client{Transport: w.transport(t, nil)}
	return fairleadv1connect.NewJobServiceClient(hc, w.gateway.URL, append(opts, withKey("s"))...)
}

func (w *tlsCluster) cluster(t *testing.T) fairleadv1connect.ClusterServiceClient {
	t.Helper()
	hc := &http.Client{Transport: w.transport(t, nil)}
	auth := connect.WithInterceptors(bearerStream{})
	return fairleadv1connect.NewClusterServiceClient(hc, w.gateway.URL, auth)
}

// bearerStream adds the platform's key to streams.
type bearerStream struct{}

func (bearerStream) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc { return next }

func (bearerStream) WrapStreamingClient(
	next connect.StreamingClientFunc,
) connect.StreamingClientFunc {
	return func(ctx context.Context, s connect.Spec) connect.StreamingClientConn {
		conn := next(ctx, s)
		conn.RequestHeader().Set("Authorization", "Bearer platform")
		return conn
	}
}

func (bearerStream) WrapStreamingHandler(
	next connect.StreamingHandlerFunc,
) connect.StreamingHandlerFunc {
	return next
}

// Requests and a cell's rejections are forwarded intact in every protocol.
func TestThroughTLS(t *testing.T) {
	w := newTLSCluster(t)
	for name, opts := range map[string][]connect.ClientOption{
		"connect": nil, "json": {connect.WithProtoJSON()}, "grpc": {connect.WithGRPC()},
		"grpc-web":  {connect.WithGRPCWeb()},
		"gzip":      {connect.WithSendGzip()},
		"grpc gzip": {connect.WithGRPC(), connect.WithSendGzip()},
	} {
		big := strings.Repeat("x", 1<<20)
		got, err := w.jobs(t, opts...).Submit(t.Context(), &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: big},
		})
		if err != nil || got.GetJobId() != "a-1 acme "+big {
			t.Errorf("%s: %d bytes, %v", name, len(got.GetJobId()), err)
		}
		_, err = w.jobs(t, opts...).GetJob(t.Context(), &fairleadv1.GetJobRequest{})
		if connect.CodeOf(err) != connect.CodeUnimplemented {
			t.Errorf("%s: %v", name, err)
		}
	}
	// The agent rejects a client without a certificate, regardless of its API key and headers.
	hc := &http.Client{Transport: w.transport(t, nil)}
	c := fairleadv1connect.NewJobServiceClient(hc, w.servers["a-1"].URL, withKey("s"))
	if _, err := c.Submit(t.Context(),
		&fairleadv1.SubmitRequest{}); connect.CodeOf(err) != connect.CodeUnauthenticated {
		t.Errorf("without a certificate: %v", err)
	}
}

// Clients can decode the forwarder's own rejections in every protocol.
func TestRejectionsInEveryProtocol(t *testing.T) {
	w := newTLSCluster(t, func(c *Config) { c.ParkMax = 10 * time.Millisecond })
	for _, name := range []string{"a-1", "a-2"} {
		w.servers[name].lead(false, "", 1)
	}
	for name, opts := range map[string][]connect.ClientOption{
		"connect": nil, "json": {connect.WithProtoJSON()}, "grpc": {connect.WithGRPC()},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), waitMax)
		_, err := w.jobs(t, opts...).Submit(ctx, &fairleadv1.SubmitRequest{})
		cancel()
		if r := rejection.From(err); connect.CodeOf(err) != connect.CodeUnavailable ||
			r.GetReason() != rejection.ReasonNotApplied || r.GetRetryAfter() == nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A request that reaches a stopped agent or a follower is retried at the next agent.
func TestUnappliedCallIsRetriedOverTLS(t *testing.T) {
	w := newTLSCluster(t)
	submit := func(want string) {
		t.Helper()
		got, err := w.jobs(t).Submit(t.Context(), &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op"},
		})
		if err != nil || got.GetJobId() != want {
			t.Errorf("%v, %v", got, err)
		}
	}
	submit("a-1 acme op")
	w.servers["a-1"].lead(false, "a-2", 2)
	w.servers["a-2"].lead(true, "a-2", 2)
	submit("a-2 acme op")
	// The agent stops before the request, because a broken connection would leave the outcome
	// unknown.
	w = newTLSCluster(t)
	w.servers["a-1"].Close()
	w.servers["a-2"].lead(true, "a-2", 2)
	submit("a-2 acme op")
}

// If the connection breaks after the request was sent, the outcome is unknown and there is no
// retry.
func TestLostOverTLS(t *testing.T) {
	w := newTLSCluster(t)
	other := 0
	w.servers["a-2"].submit = func(
		context.Context, *fairleadv1.SubmitRequest,
	) (*fairleadv1.SubmitResponse, error) {
		other++
		return &fairleadv1.SubmitResponse{}, nil
	}
	in := make(chan struct{})
	w.servers["a-1"].submit = func(
		ctx context.Context, _ *fairleadv1.SubmitRequest,
	) (*fairleadv1.SubmitResponse, error) {
		close(in)
		<-ctx.Done()
		return nil, ctx.Err()
	}
	done := make(chan error, 1)
	jobs := w.jobs(t)
	go func() {
		_, err := jobs.Submit(t.Context(), &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op"},
		})
		done <- err
	}()
	<-in
	w.servers["a-2"].lead(true, "a-2", 2)
	w.servers["a-1"].CloseClientConnections()
	err := <-done
	if r := rejection.From(err); connect.CodeOf(err) != connect.CodeUnavailable ||
		r.GetReason() != rejection.ReasonOutcomeUnknown {
		t.Errorf("%v", err)
	}
	if other != 0 {
		t.Errorf("the request was resent %d times", other)
	}
}

// Over real connections too, a hung leader is abandoned once another agent leads.
func TestDeposedAndHungOverTLS(t *testing.T) {
	t.Parallel()
	w := newTLSCluster(t)
	in := make(chan struct{})
	w.servers["a-1"].submit = func(
		ctx context.Context, _ *fairleadv1.SubmitRequest,
	) (*fairleadv1.SubmitResponse, error) {
		close(in)
		<-ctx.Done()
		return nil, ctx.Err()
	}
	done := make(chan error, 1)
	jobs := w.jobs(t)
	go func() {
		_, err := jobs.Submit(t.Context(), &fairleadv1.SubmitRequest{
			Job: &fairleadv1.JobSpec{Operation: "op"},
		})
		done <- err
	}()
	<-in
	w.servers["a-2"].lead(true, "a-2", 2)
	select {
	case err := <-done:
		if r := rejection.From(err); r.GetReason() != rejection.ReasonOutcomeUnknown {
			t.Errorf("%v", err)
		}
	case <-time.After(waitMax):
		t.Fatal("the request never returned")
	}
	got, err := jobs.Submit(t.Context(), &fairleadv1.SubmitRequest{
		Job: &fairleadv1.JobSpec{Operation: "op"},
	})
	if err != nil || got.GetJobId() != "a-2 acme op" {
		t.Errorf("%v, %v", got, err)
	}
}

// A response stream is forwarded without buffering, and a broken one ends with an error.
func TestServerStream(t *testing.T) {
	w := newTLSCluster(t)
	w.servers["c-1"].pieces <- "one" // the response begins with it
	stream, err := w.cluster(t).SaveSnapshot(t.Context(), &fairleadv1.SaveSnapshotRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, piece := range []string{"one", "two"} {
		if piece != "one" {
			w.servers["c-1"].pieces <- piece
		}
		if !stream.Receive() || string(stream.Msg().GetData()) != piece {
			t.Fatalf("%v, %v", stream.Msg(), stream.Err())
		}
	}
	close(w.servers["c-1"].pieces)
	if stream.Receive() || stream.Err() != nil {
		t.Errorf("at its end: %v", stream.Err())
	}
	w.servers["c-1"].lead(false, "c-2", 2)
	w.servers["c-2"].lead(true, "c-2", 2)
	w.servers["c-2"].pieces <- "half"
	if stream, err = w.cluster(t).SaveSnapshot(t.Context(),
		&fairleadv1.SaveSnapshotRequest{}); err != nil {
		t.Fatal(err)
	}
	if !stream.Receive() {
		t.Fatal(stream.Err())
	}
	w.servers["c-2"].CloseClientConnections()
	if stream.Receive() || stream.Err() == nil {
		t.Error("a broken stream ended without an error")
	}
}

// A request stream is not buffered, so it is sent only to a confirmed leader.
func TestClientStream(t *testing.T) {
	w := newTLSCluster(t)
	w.servers["c-1"].lead(false, "c-2", 2)
	w.servers["c-2"].lead(true, "c-2", 2)
	stream, err := w.cluster(t).RestoreSnapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for range 100 {
		err := stream.Send(&fairleadv1.RestoreSnapshotRequest{Data: make([]byte, 64<<10)})
		if err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
	}
	got, err := stream.CloseAndReceive()
	if err != nil || got.GetIndex() != 100*64<<10 {
		t.Errorf("%v, %v", got, err)
	}
}

// A worker survives a failover during its long poll, whether the old leader responds or
// disconnects.
func TestWorkerSurvivesFailover(t *testing.T) {
	t.Parallel()
	for name, fall := range map[string]func(ctx context.Context, s *server) error{
		"it says so": func(context.Context, *server) error {
			return rejection.New(connect.CodeUnavailable, &fairleadv1.Rejection{
				Reason: rejection.ReasonNotApplied, Message: "deposed",
			})
		},
		"it breaks off": func(ctx context.Context, s *server) error {
			go s.CloseClientConnections()
			<-ctx.Done()
			return ctx.Err()
		},
		"it hangs": func(ctx context.Context, _ *server) error {
			<-ctx.Done()
			return ctx.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTLSCluster(t)
			first, second := w.servers["a-1"], w.servers["a-2"]
			group := make(chan int32, 100)
			first.lease = func(
				ctx context.Context, r *fairleadv1.LeaseRequest,
			) (*fairleadv1.LeaseResponse, error) {
				group <- r.GetGroup()
				first.lead(false, "a-2", 2)
				second.lead(true, "a-2", 2)
				return nil, fall(ctx, first)
			}
			granted := make(chan struct{})
			second.lease = func(
				ctx context.Context, r *fairleadv1.LeaseRequest,
			) (*fairleadv1.LeaseResponse, error) {
				select {
				case <-granted:
					<-ctx.Done()
					return nil, ctx.Err()
				default:
					close(granted)
				}
				return &fairleadv1.LeaseResponse{
					Session: r.GetSession(), Leases: []*fairleadv1.JobLease{{
						JobId: "j1", Token: "t1", Tenant: "acme", Operation: "op", Attempt: 1,
					}},
				}, nil
			}
			ran := make(chan struct{})
			reg := worker.NewRegistry()
			worker.Handle(reg, "op", func(context.Context, *worker.Job[struct{}]) error {
				close(ran)
				return nil
			})
			wk, err := worker.New(worker.Config{
				Client: client.Config{Addr: w.gateway.URL, Token: "platform", RootCAs: w.ca.pool},
				Cell:   "a", Group: 3, Slots: 1, Prefetch: -1, Logger: quiet(),
			}, reg)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- wk.Run(ctx) }()
			select {
			case <-ran:
			case err := <-done:
				t.Fatalf("the worker ended: %v", err)
			case <-time.After(waitMax):
				t.Fatal("the job never ran")
			}
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
			second.mu.Lock()
			defer second.mu.Unlock()
			if g := <-group; g != 3 {
				t.Errorf("group %d", g)
			}
			if !slices.ContainsFunc(second.told,
				func(o *fairleadv1.Outcome) bool { return o.GetJobId() == "j1" }) {
				t.Errorf("the outcome was not reported: %v", second.told)
			}
		})
	}
}
