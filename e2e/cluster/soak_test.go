package cluster

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

var soakTime = flag.Duration("soak.time", 0, "how long TestSoak submits jobs; 0 skips it")

const (
	soakTenants = 200
	// soakSubmitInterval gives the three producers ten jobs a second together.
	soakSubmitInterval = 300 * time.Millisecond
	// soakFaultInterval keeps each Raft group below the rate of elections that raises an alert.
	soakFaultInterval = 45 * time.Second
	// soakTimeout limits the wait for one job or one migration.
	soakTimeout = 10 * time.Minute

	// soakAgentMemory is each agent's memory setting, which its peak must not exceed.
	soakAgentMemory = 512 << 20
	// soakGrowthMax is how much an SDK's peak memory may grow in the second half of a run. The
	// first half fills its pools and caches.
	soakGrowthMax = 16 << 20
)

// TestSoak runs a cluster through backups, migrations and kills, with a producer and a worker of
// each SDK. Every submission must succeed and create one job with the right result, no wake-up may
// be lost, no alert may fire, and no process may outgrow its memory. Run it with make soak.
func TestSoak(t *testing.T) {
	if *soakTime == 0 {
		t.Skip("run it with make soak")
	}
	s := startSoak(t)
	began := time.Now()

	load, stop := context.WithTimeout(t.Context(), *soakTime)
	defer stop()
	t.Cleanup(s.pending.Wait)
	for _, sdk := range []string{"go", "python", "typescript"} {
		producer := startSoakProducer(t, sdk, s.application)
		s.programs[sdk+" producer"] = producer.process
		s.programs[sdk+" worker"] = s.startWorker(sdk)
		s.pending.Go(func() { s.produce(load, sdk, producer) })
	}

	s.pending.Go(func() { s.produceParents(load) })

	s.disturbUntil(began.Add(*soakTime / 2))
	halfway := maps.Clone(s.peaks)
	s.disturbUntil(began.Add(*soakTime))
	s.pending.Wait()

	s.checkJobCounts()
	s.checkMemory(halfway)
	s.CLI(nil, "backup", "verify")
	s.prometheus.await(fmt.Sprint("sum(up) == ", len(s.Agents(""))))
	s.prometheus.none(fmt.Sprintf(`count_over_time(ALERTS{alertstate="firing"}[%.0fs])`,
		time.Since(began).Seconds()))
}

// soak is the state of TestSoak.
type soak struct {
	*harness.Cluster
	t           *testing.T
	prometheus  prometheusServer
	application client.Config  // submits and reads jobs for every tenant
	jobs        *client.Client // uses application
	pending     sync.WaitGroup // the producers, and the checks of their jobs

	programs    map[string]*harness.Process // the SDKs' processes that live for the whole run
	spareWorker *harness.Process            // the worker that is killed
	peaks       map[string]int64            // peak memory by process name, across restarts
	faults      int
	nextMover   atomic.Int32 // the number of the tenant that moves next

	mu       sync.Mutex
	accepted map[string]int64 // jobs by tenant
}

func soakTenant(n int) string { return fmt.Sprint("tenant-", n) }

func startSoak(t *testing.T) *soak {
	t.Helper()
	s := &soak{
		t: t, programs: map[string]*harness.Process{}, peaks: map[string]int64{},
		accepted: map[string]int64{},
	}

	var tenants, targets []string
	for n := range soakTenants {
		tenants = append(tenants, soakTenant(n))
	}
	backups := t.TempDir()
	s.Cluster = harness.StartCluster(t, harness.ClusterConfig{
		Cells: map[string]int{"cell-a": 3, "cell-b": 3}, Tenants: tenants,
		Env: []string{fmt.Sprint("FAIRLEAD_AGENT_LIMITS_MEMORY=", soakAgentMemory)},
		Each: func(a *harness.Agent) {
			metrics := harness.FreeAddress(t)
			targets = append(targets, metrics)
			a.Env = append(a.Env, "FAIRLEAD_AGENT_METRICS_LISTEN="+metrics)
			if a.Role == launch.RoleControl {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_BACKUP_TARGET="+backups,
					"FAIRLEAD_AGENT_BACKUP_INTERVAL=5m", "FAIRLEAD_AGENT_BACKUP_KEEP_ALL=15m")
			}
		},
	})
	s.prometheus = startPrometheusEvery(t, targets, "15s")

	var key struct{ Secret client.Token }
	created := s.CLI(nil, "key", "create", "--scope", "submit,read", "-o", "json")
	noError(t, json.Unmarshal([]byte(created), &key))
	s.application = s.ClientConfig("admin")
	s.application.Token = key.Secret
	s.spareWorker = s.startWorker("go")

	var err error
	s.jobs, err = client.New(s.application)
	noError(t, err)
	t.Cleanup(s.jobs.Close)
	return s
}

func (s *soak) startWorker(sdk string) *harness.Process {
	cmd := soakCommand(s.t, sdk, "worker", s.ClientConfig("worker"))
	cmd.Env = append(cmd.Env, "SOAK_CHILD_TOKEN="+string(s.application.Token))
	return harness.Start(s.t, sdk+" worker", cmd)
}

// produce submits jobs until the context ends. It retries nothing, because every fault is shorter
// than the SDKs' own retries.
func (s *soak) produce(ctx context.Context, sdk string, producer *soakProducer) {
	ticker := time.NewTicker(soakSubmitInterval)
	defer ticker.Stop()

	for n := 0; ctx.Err() == nil && producer.process.Running(); n++ {
		<-ticker.C
		tenant := soakTenant(rand.IntN(soakTenants))
		order := soakOrder{Tenant: tenant, Key: fmt.Sprint(sdk, "-", n), Payload: soakPayload()}
		id, err := producer.submit(order)
		if err != nil {
			s.t.Errorf("submitting %s for %s: %v", order.Key, tenant, err)
			continue
		}

		s.mu.Lock()
		s.accepted[tenant]++
		s.mu.Unlock()
		s.pending.Go(func() { s.checkJob(tenant, id, payloadDigest(order.Payload)) })
	}
}

// soakPayload returns 1 to 64 KiB of random text. Each doubling of the size is equally likely.
func soakPayload() string {
	size := int(1024 * math.Pow(64, rand.Float64()))
	random := make([]byte, size/2)
	_, _ = cryptorand.Read(random) // it never fails
	return hex.EncodeToString(random)
}

func (s *soak) checkJob(tenant, id, result string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), soakTimeout)
	defer cancel()

	job, err := s.jobs.ForTenant(tenant).Wait(ctx, id)
	if err != nil {
		s.t.Errorf("waiting for %s of %s: %v", id, tenant, err)
		return
	}
	if got, want := job.GetResult().GetJson(), strconv.Quote(result); got != want {
		s.t.Errorf("%s of %s is %v with the result %s, want %s",
			id, tenant, job.GetState(), got, want)
	}
}

// checkJobCounts finds jobs that were duplicated, or lost after they had finished.
func (s *soak) checkJobCounts() {
	var total int64
	for tenant, want := range s.accepted {
		got, err := s.jobs.ForTenant(tenant).Count(s.t.Context(), client.Filter{})
		noError(s.t, err)
		if got != want {
			s.t.Errorf("%s has %d jobs, want %d", tenant, got, want)
		}
		total += want
	}
	s.t.Logf("checked %d jobs through %d kills and migrations", total, s.faults)
}

// disturbUntil causes one fault after another, in a fixed rotation.
func (s *soak) disturbUntil(end time.Time) {
	rotation := []func() string{
		s.moveTenant,
		func() string { return s.killAgent(s.MustLead("cell-a")) },
		s.killWorker,
		func() string { return s.killAgent(s.MustLead("")) },
		s.moveTenant,
		func() string { return s.killAgent(s.MustLead("cell-b")) },
		func() string { return s.killAgent(s.Agents(launch.RoleGateway)[0]) },
		s.moveTenant,
		s.killFollower,
	}
	for {
		harness.Pause(s.t, min(soakFaultInterval, time.Until(end)))
		s.sampleProcesses()
		if !time.Now().Before(end) {
			return
		}

		description := rotation[s.faults%len(rotation)]()
		s.faults++
		s.t.Log(time.Now().Format(time.TimeOnly), description)
	}
}

func (s *soak) killAgent(a *harness.Agent) string {
	a.Process.Kill()
	a.Launch()
	a.Healthy()
	return "killed " + a.Name
}

func (s *soak) killFollower() string {
	followers := slices.DeleteFunc(s.Agents(launch.RoleCell), func(a *harness.Agent) bool {
		return a == s.MustLead(a.Cell)
	})
	return s.killAgent(followers[rand.IntN(len(followers))])
}

func (s *soak) killWorker() string {
	s.spareWorker.Kill()
	s.spareWorker = s.startWorker("go")
	return "killed a worker"
}

// moveTenant migrates a tenant to the other cell.
func (s *soak) moveTenant() string {
	tenant := soakTenant(int(s.nextMover.Load()))
	defer s.nextMover.Store((s.nextMover.Load() + 1) % soakTenants)
	s.CLI(nil, "migrate", "start", tenant, "--canary-time", "2s", "--canary-jobs", "0",
		"--wait", "--wait-timeout", soakTimeout.String())
	s.CLI(nil, "migrate", "complete", tenant, "--yes")
	return "moved " + tenant
}

// sampleProcesses records each process's peak memory, and ends the test if one has exited.
func (s *soak) sampleProcesses() {
	processes := maps.Clone(s.programs)
	for _, a := range s.Agents("") {
		processes[a.Name] = a.Process
	}

	for name, process := range processes {
		if !process.Running() {
			s.t.Fatal(process.Failure())
		}
		peak, ok := process.PeakMemory()
		if !ok {
			s.t.Fatalf("the memory of %s is unknown: the soak test needs Linux", name)
		}
		s.peaks[name] = max(s.peaks[name], peak)
	}
}

func (s *soak) checkMemory(halfway map[string]int64) {
	for _, name := range slices.Sorted(maps.Keys(s.peaks)) {
		limit := int64(soakAgentMemory)
		if s.programs[name] != nil {
			limit = halfway[name] + soakGrowthMax
		}

		peak := s.peaks[name]
		s.t.Logf("%s: peak of %d MiB halfway, %d MiB at the end", name, halfway[name]>>20, peak>>20)
		if peak > limit {
			s.t.Errorf("%s used %d MiB, want at most %d", name, peak>>20, limit>>20)
		}
	}
}
