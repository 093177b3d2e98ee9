package cluster

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// always is the number of failures of a job that never succeeds.
const always = math.MaxInt

// The flaws of a crowd's tenants. One tenant in flawedOneIn has one.
const (
	badPassword = iota
	deadWebhook
	spentQuota
	flawless

	flawedOneIn = 50
)

// crowd generates the jobs of small tenants, whose operation is sync. Half of the jobs have a
// webhook, and 3 % need a retry.
type crowd struct {
	tenants int
	seed    uint64
	every   time.Duration // between two jobs

	stage    *stage
	receiver string // a URL at which only the path /ok works

	mu     sync.Mutex
	random *rand.Rand
}

func crowdTenant(i int) string { return fmt.Sprintf("t%03d", i) }

func flawOf(i int) int {
	if i%flawedOneIn != 0 {
		return flawless
	}
	return i / flawedOneIn % flawless
}

// start returns a stage on which every flawed tenant has already had its trouble.
func (c *crowd) start(t *testing.T, controlEnv []string) *stage {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadGateway)
	})
	receiver := harness.Serve(t, mux)
	host, _, _ := net.SplitHostPort(receiver.Listener.Addr().String())

	s := newStage(t, controlEnv, "FAIRLEAD_AGENT_LIMITS_CALLBACK_ALLOW_NETWORKS="+host+"/32")
	c.stage, c.receiver, c.random = s, receiver.URL, rand.New(rand.NewPCG(c.seed, 0))

	s.locked(func() { s.deploy = nobodyIsAwake }) // invoices would only cost time here
	defer s.locked(func() { s.deploy = nil })
	c.createTenants()

	for i := 0; i < c.tenants; i += flawedOneIn {
		c.submit(i, pb.Class_CLASS_INTERACTIVE)
	}
	s.every(c.every, func() { c.submit(c.draw(c.tenants), pb.Class_CLASS_INTERACTIVE) })
	harness.Pause(t, 120*c.every)
	return s
}

func (c *crowd) createTenants() {
	s := c.stage
	conn := s.Conn("admin")
	tenants := rpc.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
	for i := range c.tenants {
		req := &pb.CreateTenantRequest{Id: crowdTenant(i), Plan: "pro"}
		if flawOf(i) == spentQuota {
			req.Quotas = []string{"jobs=1,per=day"}
		}
		_, err := tenants.CreateTenant(s.t.Context(), req)
		noError(s.t, err)
	}
	harness.Pause(s.t, lookEvery) // until the cells know them
}

func (c *crowd) draw(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.random.IntN(n)
}

func (c *crowd) submit(i int, class pb.Class) {
	const secret = "known to the receiver"

	flaky, hasWebhook := c.draw(100) < 3, c.draw(2) == 0
	c.stage.submit(crowdTenant(i), func(in *invoice) {
		in.customer, in.Operation, in.Class, in.takes = "crowd", "sync", class, time.Second/2
		in.Retry = &pb.RetryPolicy{AttemptsMax: 5, DelayMin: durationpb.New(time.Second)}
		if flawOf(i) == badPassword {
			in.failures = always
		} else if flaky {
			in.failures = 1
		}

		if flawOf(i) == deadWebhook {
			in.Callback = &pb.Callback{Url: c.receiver + "/dead", Secret: secret}
		} else if hasWebhook {
			in.Callback = &pb.Callback{Url: c.receiver + "/ok", Secret: secret}
		}
		if c.stage.crowdDeploy != nil {
			c.stage.crowdDeploy(in)
		}
	})
}

func (c *crowd) submitImport(i int) {
	for range 200 {
		c.submit(i, pb.Class_CLASS_BATCH)
	}
}

// routine may begin an import, a deploy or two minutes with another worker.
func (c *crowd) routine() {
	switch c.draw(15) {
	case 0:
		c.submitImport(c.draw(c.tenants))
	case 1:
		c.stage.startWorker(stageSlots)
	case 2:
		time.AfterFunc(2*time.Minute, c.stage.addWorker(8, "invoice", "report", "sync"))
	}
}

func (s *stage) deployToCrowd(change func(*invoice)) { s.locked(func() { s.crowdDeploy = change }) }
