package cluster

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// Each tenant needs one and a half slots.
	invoiceEvery, invoiceTakes = 2 * time.Second, 3 * time.Second
	stageSlots                 = 24
	// stageHost is the name in the certificate that the application checks.
	stageHost = "jobs.example.test"
)

var stageCells = []string{"cell-a", "cell-b"}

// The first three are in cell-a, and the others in cell-b.
var stageTenants = []string{"acme", "globex", "hooli", "initech", "umbrella"}

// stage is a cluster whose application submits invoices for five tenants of the plan pro, and
// records what happens to them.
type stage struct {
	*harness.Cluster

	t          *testing.T
	dir        string
	metrics    []string // the addresses of the cells and the control plane
	transport  *http.Transport
	incidents  rpc.IncidentServiceClient
	running    sync.WaitGroup
	stopWorker func()
	record     *sceneRecord
	checker    *checker // nil until the day begins

	mu     sync.Mutex
	key    string
	roots  *x509.CertPool
	deploy func(*invoice) // changes the application's submissions; may be nil
	sent   []*invoice
	// crowdDeploy is like deploy for the jobs of a [crowd].
	crowdDeploy func(*invoice)
}

// invoice is one submission, and what the application saw of it.
type invoice struct {
	*pb.JobSpec

	customer    string
	tenant, key string // as sent
	skip        bool

	takes    time.Duration // invoiceTakes by default
	failures int           // attempts that fail before one succeeds
	then     func()        // is called by each attempt; may be nil

	imported bool // it is one of more jobs than its tenant can expect to start in time

	at, started time.Time
	rejection   string
	// failed is the end of its last failed attempt, and finished that of its last attempt of all.
	failed, finished time.Time
	lost             bool // its latest attempt was interrupted
}

func newStage(t *testing.T, controlEnv []string, cellEnv ...string) *stage {
	s := &stage{t: t, dir: t.TempDir(), roots: x509.NewCertPool()}
	s.issueCertificate(365 * 24 * time.Hour)
	s.Cluster = harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Each: func(a *harness.Agent) {
			if a.Role == "control" {
				a.Env = append(a.Env, controlEnv...)
			}
			if a.Role == "cell" {
				a.Env = append(a.Env, cellEnv...)
			}
			if a.Role == "gateway" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_TLS_CERT_FILE="+filepath.Join(s.dir, "cert"),
					"FAIRLEAD_AGENT_TLS_KEY_FILE="+filepath.Join(s.dir, "key"))
				return
			}
			host, _, _ := net.SplitHostPort(a.API())
			address := net.JoinHostPort(host, strconv.Itoa(harness.FreePort(t)))
			s.metrics = append(s.metrics, address)
			a.Env = append(a.Env, "FAIRLEAD_AGENT_METRICS_LISTEN="+address)
		},
	})
	t.Cleanup(s.running.Wait)
	s.record = newSceneRecord(t, s.Cluster)
	s.record.stage = s

	s.run("plan create pro")
	for i, tenant := range stageTenants {
		s.run("tenant create " + tenant + " --plan pro --cell " + stageCells[i/3])
		s.record.place(tenant, stageCells[i/3])
	}
	s.useKey("--scope submit")
	s.startWorker(stageSlots)

	s.transport = &http.Transport{DialTLSContext: s.dialTLS, ForceAttemptHTTP2: true}
	t.Cleanup(s.transport.CloseIdleConnections)
	for _, tenant := range stageTenants {
		s.every(invoiceEvery, func() { s.submit(tenant, nil) })
		harness.Pause(t, invoiceEvery/time.Duration(len(stageTenants)))
	}
	return s
}

// run runs commands, separated by semicolons. One that contains TENANT runs for each tenant.
func (s *stage) run(commands string) (out string) {
	s.t.Helper()
	for command := range strings.SplitSeq(commands, ";") {
		for _, tenant := range stageTenants {
			out = s.CLI(nil, strings.Fields(strings.ReplaceAll(command, "TENANT", tenant))...)
			if !strings.Contains(command, "TENANT") {
				break
			}
		}
	}
	return out
}

// every calls do at a fixed rate, however long it takes, until the test ends.
func (s *stage) every(interval time.Duration, do func()) {
	s.running.Go(func() {
		ticks := time.NewTicker(interval)
		defer ticks.Stop()
		for {
			select {
			case <-s.t.Context().Done():
				return
			case <-ticks.C:
				s.running.Go(do)
			}
		}
	})
}

func (s *stage) locked(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

// useKey gives the application a new API key.
func (s *stage) useKey(flags string) {
	secret := s.createKey(flags)
	s.locked(func() { s.key = secret })
}

func (s *stage) createKey(flags string) string {
	var created pb.CreateKeyResponse
	noError(s.t, protojson.Unmarshal([]byte(s.run("key create -o json "+flags)), &created))
	harness.Pause(s.t, time.Second) // until the gateway knows it
	return created.GetSecret()
}

// submit submits one invoice without retrying. change replaces the application's own, unless nil.
func (s *stage) submit(tenant string, change func(*invoice)) {
	in := &invoice{customer: tenant, tenant: tenant, at: time.Now()}
	s.locked(func() {
		number := strconv.Itoa(len(s.sent))
		in.JobSpec = &pb.JobSpec{Operation: "invoice", Labels: map[string]string{"number": number}}
		in.key, s.sent = s.key, append(s.sent, in)
		if change != nil {
			change(in)
		} else if s.deploy != nil {
			s.deploy(in)
		}
	})
	if in.skip {
		return
	}

	ctx, call := connect.NewClientContext(s.t.Context())
	call.RequestHeader().Set("Authorization", "Bearer "+in.key)
	if in.tenant != "" {
		call.RequestHeader().Set(wire.HeaderTenant, in.tenant)
	}
	jobs := rpc.NewJobServiceClient(&http.Client{Transport: s.transport}, s.Addr())
	if _, err := jobs.Submit(ctx, &pb.SubmitRequest{Job: in.JobSpec}); err != nil {
		s.locked(func() { in.rejection = cmp.Or(rejection.From(err).GetReason(), err.Error()) })
	}
}

// startWorker replaces the worker.
func (s *stage) startWorker(slots int) {
	if s.stopWorker != nil {
		s.stopWorker()
	}
	s.stopWorker = s.addWorker(slots, "invoice", "report", "sync")
}

func (s *stage) addWorker(slots int, operations ...string) (stop func()) {
	return s.record.startWorker(worker.Config{Slots: slots}, s.handle, operations...).stop
}

func (s *stage) handle(ctx context.Context, task *worker.Task) (client.Payload, error) {
	number, err := strconv.Atoi(task.Labels["number"])
	var in *invoice
	s.locked(func() {
		in = s.sent[number]
		in.started, in.lost = time.Now(), false
	})

	select {
	case <-ctx.Done():
		s.locked(func() { in.lost = true })
		return client.Payload{}, ctx.Err()
	case <-time.After(cmp.Or(in.takes, invoiceTakes)):
	}

	if in.then != nil {
		in.then()
	}
	if task.Attempt <= in.failures {
		err = errors.New("the provider returned an error")
		s.locked(func() { in.failed = time.Now() })
	}
	if err == nil || task.Attempt == int(in.GetRetry().GetAttemptsMax()) {
		s.locked(func() { in.finished = time.Now() })
	}
	return client.Payload{}, err
}

// suffering returns how many customers the application has lately seen mostly rejected or late, and
// the reasons of the rejections. Nobody is waiting for a job of the batch class.
func (s *stage) suffering() (customers int, reasons map[string]bool) {
	const target, lately = 5 * time.Second, 20 * time.Second
	s.mu.Lock()
	defer s.mu.Unlock()

	balance, reasons := map[string]int{}, map[string]bool{}
	for _, in := range s.sent {
		switch waited := cmp.Or(in.started, time.Now()).Sub(in.at); {
		case in.skip || in.GetClass() == pb.Class_CLASS_BATCH || time.Since(in.at) > lately:
		case in.rejection != "" || waited > target:
			balance[in.customer]++
			reasons[in.rejection] = true
		case !in.started.IsZero():
			balance[in.customer]--
		}
	}

	for _, n := range balance {
		if n > 0 {
			customers++
		}
	}
	return customers, reasons
}

// issueCertificate replaces the gateway's certificate for stageHost, and trusts the new one.
func (s *stage) issueCertificate(lifetime time.Duration) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	noError(s.t, err)
	template := &x509.Certificate{
		DNSNames: []string{stageHost}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(lifetime),
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	noError(s.t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	noError(s.t, err)

	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})
	s.locked(func() { s.roots.AppendCertsFromPEM(certificate) })
	noError(s.t, os.WriteFile(filepath.Join(s.dir, "cert"), certificate, 0o600))
	noError(s.t, os.WriteFile(filepath.Join(s.dir, "key"),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
}

func (s *stage) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := harness.Dialer(s.t)(ctx, network, address)
	if err != nil {
		return nil, err
	}

	cfg := &tls.Config{ServerName: stageHost, NextProtos: []string{"h2"}}
	s.locked(func() { cfg.RootCAs = s.roots.Clone() })
	return tls.Client(conn, cfg), nil
}
