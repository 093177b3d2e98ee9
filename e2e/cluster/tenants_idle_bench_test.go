package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// This file has the steps of BenchmarkManyTenants in which no tenant has a job.

const (
	tenantsPerCell = 100_000
	// manifestParts keeps a million tenants within the limit of 250,000 objects a manifest.
	manifestParts = 4
	// controlMemory is the sizing guide's advice for a million tenants.
	controlMemory = 4 << 30
	// changeAfterElectionMax is the target for the first sign-up and pause of a new leader.
	changeAfterElectionMax = 10 * time.Second
	// secondResendAfter is a little longer than a leader waits before it repeats all policies.
	secondResendAfter = 22 * time.Second
	// idleSpan covers three measurements of every cell's tenants.
	idleSpan = 30 * time.Second
	// tenantStepMax is how long a step is retried before the benchmark goes on to the next.
	tenantStepMax = 5 * time.Minute
)

// start starts one control agent, a gateway, and FAIRLEAD_CELLS cells of one replica.
func (m *manyTenants) start() {
	replicas := map[string]int{}
	needed := max(2, (m.count+tenantsPerCell-1)/tenantsPerCell)
	for i := range intFromEnv(m.b, "FAIRLEAD_CELLS", needed) {
		name := fmt.Sprint("cell-", i+1)
		m.cells, replicas[name] = append(m.cells, name), 1
	}

	m.cluster = harness.StartCluster(m.b, harness.ClusterConfig{
		Control: 1, Cells: replicas, Tenants: []string{"neighbour"},
		Env: []string{fmt.Sprint("FAIRLEAD_AGENT_CELL_TENANTS_MAX=", state.TenantsMax)},
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleControl {
				a.Env = []string{
					fmt.Sprintf("FAIRLEAD_AGENT_LIMITS_MEMORY=%dGiB", controlMemory>>30),
					"FAIRLEAD_AGENT_LOG_LEVEL=info", "FAIRLEAD_AGENT_LOG_FORMAT=json",
				}
			}
		},
	})
}

// createTenants calls the API, which saves the dry run of fairlead apply. The control plane places
// the tenants of one manifest while the cells store those of another.
func (m *manyTenants) createTenants() {
	m.cluster.CLI(nil, "plan", "create", "pro")

	var parts errgroup.Group
	parts.SetLimit(2)
	began := time.Now()
	for part := range manifestParts {
		parts.Go(func() error {
			err := m.applyTenants(part*m.count/manifestParts, (part+1)*m.count/manifestParts)
			m.b.Logf("manifest %d ended after %.0f s", part+1, time.Since(began).Seconds())
			return err
		})
	}
	if err := parts.Wait(); err != nil {
		m.b.Error("some tenants may be missing:", err)
	}
}

// applyTenants tries a manifest several times, because an overloaded cluster may reject it.
func (m *manyTenants) applyTenants(from, to int) (err error) {
	const attempts = 3

	var objects []*pb.ManifestObject
	fields := map[string]string{"plan": "pro"}
	for i := from; i < to; i++ {
		objects = append(objects,
			&pb.ManifestObject{Kind: "tenant", Id: fmt.Sprint("tenant-", i), Fields: fields})
	}

	for range attempts {
		if err = m.sendManifest(objects); err == nil {
			return nil
		}
		m.b.Log("apply:", err)
		if rejection.From(err).GetReason() == "CELL_BEHIND" {
			return nil // the tenants are saved, and the control plane keeps sending them
		}
	}
	return err
}

func (m *manyTenants) sendManifest(objects []*pb.ManifestObject) error {
	const objectsPerMessage = 2000

	conn := m.cluster.Conn("admin")
	plans := rpc.NewPlanServiceClient(conn.HTTP, conn.URL, conn.Options...)
	ctx, cancel := context.WithTimeout(m.b.Context(), 2*tenantStepMax)
	defer cancel()
	stream, err := plans.ApplyManifest(ctx)
	if err != nil {
		return err
	}

	// If a message cannot be sent, the response has the reason.
	for chunk := range slices.Chunk(objects, objectsPerMessage) {
		_ = stream.Send(&pb.ApplyManifestRequest{Objects: chunk})
	}
	_ = stream.Send(&pb.ApplyManifestRequest{Complete: true})
	_, err = stream.CloseAndReceive()
	return err
}

// retry repeats a step until it succeeds, and reports whether it did within tenantStepMax.
func (m *manyTenants) retry(name string, step func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(m.b.Context(), tenantStepMax)
	defer cancel()
	for {
		err := step(ctx)
		if err == nil {
			return true
		}

		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			m.b.Errorf("%s: gave up after %v: %v", name, tenantStepMax, err)
			return false
		}
	}
}

// restartControl kills and launches the control agent, and returns the time of its election.
func (m *manyTenants) restartControl() (elected time.Time, ok bool) {
	control := m.cluster.Agents(launch.RoleControl)[0]
	control.Process.Kill()
	launched := time.Now()
	control.Launch()

	var record struct{ Time time.Time }
	ok = m.retry("election", func(context.Context) error {
		for line := range strings.Lines(control.Process.Output()) {
			if strings.Contains(line, "took leadership of the control plane") {
				return json.Unmarshal([]byte(line), &record)
			}
		}
		return fmt.Errorf("%s has not logged that it leads", control.Name)
	})
	if ok {
		m.report("restart-to-election", record.Time.Sub(launched))
	}
	return record.Time, ok
}

// failOver times a new leader's first sign-up and pause, and its resending of all policies.
func (m *manyTenants) failOver() {
	elected, ok := m.restartControl()
	if !ok {
		return
	}

	conn := m.cluster.Conn("admin")
	tenants := rpc.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
	signUps := 0
	changes := map[string]func(context.Context) error{
		"sign-up": func(ctx context.Context) error {
			signUps++ // a failed attempt may have taken its id
			_, err := tenants.CreateTenant(ctx, &pb.CreateTenantRequest{Id: fmt.Sprint("new-", signUps)})
			return err
		},
		"pause": func(ctx context.Context) error {
			_, err := tenants.PauseTenant(ctx, &pb.PauseTenantRequest{Id: "neighbour"})
			return err
		},
	}

	var running sync.WaitGroup
	for name, change := range changes {
		running.Go(func() {
			if !m.retry(name, change) {
				return
			}
			took := time.Since(elected)
			m.report("election-to-"+name, took)
			if took > changeAfterElectionMax {
				m.b.Errorf("the %s missed its target of %v", name, changeAfterElectionMax)
			}
		})
	}
	running.Wait()

	resent := make(chan struct{})
	running.Go(func() {
		m.report("resend-sign-up-max",
			slowestUntil(resent, func() { m.retry("sign-up", changes["sign-up"]) }))
	})
	m.awaitResend(tenants, elected)
	close(resent)
	running.Wait()
}

// awaitResend resumes an operation that is not paused, which names the cells that lack policies.
func (m *manyTenants) awaitResend(tenants rpc.TenantServiceClient, elected time.Time) {
	<-time.After(time.Until(elected.Add(secondResendAfter)))
	done := m.retry("resend", func(ctx context.Context) error {
		resp, err := tenants.ResumeOperation(ctx, &pb.ResumeOperationRequest{Operation: "unused"})
		if pending := resp.GetPendingCells(); len(pending) > 0 {
			return fmt.Errorf("%v still lack policies", pending)
		}
		return err
	})
	if done {
		m.report("election-to-resent", time.Since(elected))
	}
}

// measureIdle reports the cost of doing nothing, and times commands beside a worker of two slots.
func (m *manyTenants) measureIdle() {
	defer m.startIdleWorker()()
	<-time.After(idleSpan / 3) // its arrival causes work
	all, control := m.cpu(""), m.cpu(launch.RoleControl)
	<-time.After(idleSpan)
	m.figure("idle-cpu", float64(m.cpu("")-all)/float64(idleSpan), "cores")
	m.figure("idle-control-cpu", float64(m.cpu(launch.RoleControl)-control)/float64(idleSpan), "cores")
	m.reportMemory("idle")

	m.report("idle-status", timeOf(m.status))
	m.report("idle-sign-up", timeOf(func() { m.run("tenant", "create", "newcomer") }))
	m.report("idle-placement-check", timeOf(func() { m.run("placement", "check") }))
	m.reportMemory("checked")
}

// cpu returns the CPU time of a role's running agents, or of all. It is 0 except on Linux.
func (m *manyTenants) cpu(role string) (total time.Duration) {
	for _, a := range m.cluster.Agents(role) {
		used, _ := schedulerUse(a.Process.PID())
		total += used
	}
	return total
}

func (m *manyTenants) startIdleWorker() (stop func()) {
	handlers := worker.NewRegistry()
	worker.Handle(handlers, "unused", func(context.Context, *worker.Job[any]) error { return nil })
	w, err := worker.New(worker.Config{
		Client: m.cluster.ClientConfig("worker"), Slots: 2, Logger: slog.New(slog.DiscardHandler),
	}, handlers)
	if err != nil {
		m.b.Fatal(err)
	}

	ctx, cancel := context.WithCancel(m.b.Context())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			m.b.Log("the worker stopped:", err)
		}
	}
}

// reportMemory reports the resident memory of each role's largest agent, and the control agent's
// peak since its launch. The figures are 0 except on Linux.
func (m *manyTenants) reportMemory(step string) {
	const gib = 1 << 30
	for _, role := range []string{launch.RoleControl, launch.RoleGateway, launch.RoleCell} {
		var largest int64
		for _, a := range m.cluster.Agents(role) {
			resident, _ := a.Process.Memory()
			largest = max(largest, resident)
		}
		m.figure(step+"-"+role, float64(largest)/gib, "GiB")
	}

	peak, _ := m.cluster.Agents(launch.RoleControl)[0].Process.PeakMemory()
	m.figure(step+"-control-peak", float64(peak)/gib, "GiB")
	if peak > controlMemory {
		m.b.Error("the control agent exceeded its memory setting")
	}
}
