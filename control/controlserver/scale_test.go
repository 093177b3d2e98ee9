package controlserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/dataplane/forward"
	"github.com/fairlead/fairlead/dataplane/route"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// BenchmarkMillionTenants runs the control plane's leader and a gateway's routes with a million
// tenants in a thousand cells, under a memory limit of 2 GiB. It takes minutes, and -v shows each
// step. FAIRLEAD_TENANTS sets another number of tenants.
func BenchmarkMillionTenants(b *testing.B) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(2 << 30))
	tenants, err := strconv.Atoi(cmp.Or(os.Getenv("FAIRLEAD_TENANTS"), "1000000"))
	if err != nil {
		b.Fatal(err)
	}
	peak := watchMemory(b.Context())
	runPlatform(b, tenants-newcomers, state.CellsMax, func(step string, took time.Duration) {
		live := testenv.LiveHeap() >> 20
		b.Logf("%s took %v; %d MiB are live", step, took.Round(time.Millisecond), live)
		b.ReportMetric(took.Seconds(), step+"-s")
		b.ReportMetric(float64(live), step+"-live-MiB")
	})
	b.ReportMetric(float64(peak.Load()>>20), "peak-MiB")
}

// watchMemory tracks the runtime's peak memory until ctx ends.
func watchMemory(ctx context.Context) *atomic.Uint64 {
	peak := new(atomic.Uint64)
	held := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	go func() {
		for sleep.For(ctx, 20*time.Millisecond) == nil {
			metrics.Read(held)
			peak.Store(max(peak.Load(), held[0].Value.Uint64()-held[1].Value.Uint64()))
		}
	}()
	return peak
}

// TestManyTenants is a small BenchmarkMillionTenants, with the same memory limit per tenant.
func TestManyTenants(t *testing.T) {
	const tenants, cells, bytesMax = 6000, 6, 2000
	before := testenv.LiveHeap()
	runPlatform(t, tenants, cells, func(step string, _ time.Duration) {
		if each := (testenv.LiveHeap() - before) / tenants; each > bytesMax {
			t.Errorf("after %s a tenant uses %d bytes, want at most %d", step, each, bytesMax)
		}
	})
}

const (
	busyOneIn = 10 // tenants; the others are idle
	newcomers = 100
)

// platform is a control plane and a gateway's routes. Only the log, the network and the cells are
// fake.
type platform struct {
	*Server
	Dialer // only Tenancy is called

	tenants int
	cells   []*countingCell
	lead    *leadership
	watcher *forward.Watcher
	clock   atomic.Int64
}

func runPlatform(tb testing.TB, tenants, cells int, done func(step string, took time.Duration)) {
	tb.Helper()
	quiet := slog.New(slog.DiscardHandler)
	m := OpenMachine(tb.TempDir(), quiet)
	p := &platform{tenants: tenants}
	p.clock.Store(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	for i := range cells {
		p.cells = append(p.cells, &countingCell{
			platform: p, number: i, name: cell.ID(fmt.Sprintf("cell-%04d", i)),
			sent: map[int64]int{},
		})
	}
	var err, errWatcher error
	p.Server, err = New(Config{
		Now: p.now, Log: quiet, ClusterID: "x", Dialer: p,
	}, &fakeLog{machine: m}, m)
	p.watcher, errWatcher = forward.NewWatcher(forward.WatchConfig{
		Source: p, Control: []string{"c"}, Log: quiet,
	})
	if err := errors.Join(err, errWatcher); err != nil {
		tb.Fatal(err)
	}
	p.lead = p.leadership.Load()
	ctx, stop := context.WithCancel(tb.Context())
	watched := make(chan struct{})
	defer func() { stop(); <-watched; _ = m.Close() }()
	created := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-created:
			p.watcher.Run(ctx)
		case <-ctx.Done():
		}
	}()
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"create", p.create},
		{"configure", p.configure},
		{"routes", func(ctx context.Context) error {
			close(created)
			return p.checkRoutes(ctx, 100)
		}},
		{"day", p.recordDay},
		{"measure", p.measureHour},
		{"place-first", func(ctx context.Context) error { return p.place(ctx, 0, 1) }},
		{"place-more", func(ctx context.Context) error { return p.place(ctx, 1, newcomers) }},
		{"plan", p.planAndCheck},
		{"edit", p.edit},
	} {
		began := time.Now()
		if err := step.run(ctx); err != nil {
			tb.Fatalf("%s: %v", step.name, err)
		}
		done(step.name, time.Since(began))
	}
	runtime.KeepAlive(p)
}

func (p *platform) now() time.Time { return time.Unix(0, p.clock.Load()) }

func tenantNumber(i int) cell.TenantID { return cell.TenantID(fmt.Sprintf("tenant-%07d", i)) }

// create commits the cells, a plan, and its tenants with their homes, as a manifest does.
func (p *platform) create(ctx context.Context) error {
	now, plan := p.instant(), command.PlanSpec{ID: "standard", Policy: tenancy.BasePolicy()}
	plan.Policy.Terms.Set(tenancy.TermPayloadBytesMax, 100)
	err := p.ensureCluster(ctx, actorControl)
	commit := func(c command.Command) {
		_, failed := p.propose(ctx, c)
		err = cmp.Or(err, failed)
	}
	commit(command.SetFeatureLevel{Level: command.FeatureLevelMax(), Time: now})
	commit(command.Declare{Plans: []command.PlanSpec{plan}, Time: now})
	for _, c := range p.cells {
		commit(command.CreateCell{
			Cell: c.name, Kind: placement.KindPooled, Replicas: 1, Time: now,
			Capacity: placement.Load{Compute: 200 * cell.Unit},
		})
		commit(command.SetCellVoters{
			Cell: c.name, Voters: []command.Replica{{Name: "a"}}, Generation: 1, Time: now,
		})
	}
	for first := 0; first < p.tenants; first += 2000 {
		d := command.Declare{Time: now}
		for i := first; i < min(first+2000, p.tenants); i++ {
			id, home := tenantNumber(i), p.cells[i%len(p.cells)].name
			d.Tenants = append(d.Tenants, command.MemberSpec{
				ID: string(id), Plan: plan.ID, Policy: tenancy.BasePolicy(),
			})
			d.Homes = append(d.Homes, command.Assign{Tenant: id, Cell: home, Time: now})
		}
		commit(d)
	}
	return err
}

// configure sends every cell all of its policies, as a new leader does.
func (p *platform) configure(ctx context.Context) error {
	for _, l := range p.lead.syncLinks() {
		if err := l.configureAll(ctx); err != nil {
			return err
		}
	}
	return p.checkPolicies(100)
}

// checkPolicies checks that the cells received every tenant once, with the given limit.
func (p *platform) checkPolicies(payloadBytesMax int64) error {
	sent := 0
	for _, c := range p.cells {
		sent += c.sent[payloadBytesMax]
	}
	if sent != p.tenants {
		return fmt.Errorf("the cells have the limit %d for %d of %d tenants",
			payloadBytesMax, sent, p.tenants)
	}
	return nil
}

// checkRoutes waits until the gateway has caught up, and checks every tenant's route.
func (p *platform) checkRoutes(ctx context.Context, payloadBytesMax int64) error {
	for changed := p.watcher.Changed(); p.watcher.Table().Index() < p.machine.View().Index(); {
		select {
		case <-changed:
			changed = p.watcher.Changed()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	table := p.watcher.Table()
	for i := range p.tenants {
		l, _ := table.Lane(tenantNumber(i))
		if l.Cell != p.cells[i%len(p.cells)].name ||
			l.Terms.Of(tenancy.TermPayloadBytesMax) != payloadBytesMax {
			return fmt.Errorf("the route of tenant %d is %+v", i, l)
		}
	}
	return nil
}

// rate returns a tenant's usage in an hour. It varies between busy tenants and between hours.
func (p *platform) rate(i int, hour int64) int64 {
	if i/len(p.cells)%busyOneIn != 0 {
		return 0
	}
	return 100_000 + int64(i) + (hour+int64(i))%placement.HoursPerDay*10_000
}

// recordDay gives the busy tenants the 23 hours before the one that is measured.
func (p *platform) recordDay(ctx context.Context) error {
	now := placement.HourMax.Of(p.instant())
	for hour := now - 23; hour < now; hour++ {
		for _, c := range p.cells {
			var samples []command.TenantSample
			for i := c.number; i < p.tenants; i += busyOneIn * len(p.cells) {
				use := placement.Load{Compute: cell.Rate(p.rate(i, hour)), Jobs: 10, Bytes: 10_000}
				samples = append(samples, command.TenantSample{
					Tenant: tenantNumber(i), Sample: placement.Sample{Average: use, P95: use},
				})
			}
			demandMeter{p.Server}.recordHour(ctx, p.lead.link(c.name), hour, samples)
		}
	}
	return nil
}

// measureHour reads every cell five times, the fewest that make an hour.
func (p *platform) measureHour(ctx context.Context) error {
	hour := placement.HourMax.Of(p.instant())
	for range placement.MeterGaps + 1 {
		for _, l := range p.lead.syncLinks() {
			demandMeter{p.Server}.measure(ctx, l)
		}
		p.clock.Add(int64(time.Hour / placement.MeterGaps))
	}
	for _, i := range []int{0, p.tenants - 1} {
		got := p.machine.View().Profile(tenantNumber(i)).Hours[hour%placement.HoursPerDay]
		if got.Hour != hour || int64(got.Average.Compute) != p.rate(i, 0) {
			return fmt.Errorf("tenant %d was measured as %+v", i, got)
		}
	}
	return nil
}

// place creates tenants through the API, a minute apart. All are decided on one snapshot.
func (p *platform) place(ctx context.Context, from, to int) error {
	before := p.lead.placer.snapshot
	for i := from; i < to; i++ {
		p.clock.Add(int64(time.Minute))
		_, err := p.Tenants().CreateTenant(ctx,
			&pb.CreateTenantRequest{Id: fmt.Sprint("new-", i)})
		if err != nil {
			return err
		}
	}
	counted := 0
	for _, l := range p.lead.placer.snapshot.Loads() {
		counted += l.Tenants
	}
	if before != nil && before != p.lead.placer.snapshot || counted != p.tenants+to {
		return fmt.Errorf("placement looked at all tenants again, or counts %d of them", counted)
	}
	return nil
}

func (p *platform) planAndCheck(ctx context.Context) error {
	_, errPlan := p.Placement().PlanPlacement(ctx, &pb.PlanPlacementRequest{})
	check, errCheck := p.Placement().CheckPlacement(ctx, &pb.CheckPlacementRequest{})
	if found := check.GetFindings(); len(found) > 0 {
		return fmt.Errorf("%d findings, such as %v", len(found), found[0])
	}
	return errors.Join(errPlan, errCheck)
}

// edit changes the plan of all tenants, and waits until the cells and the gateway have the change.
func (p *platform) edit(ctx context.Context) error {
	_, err := p.Plans().UpdatePlan(ctx, &pb.UpdatePlanRequest{
		Id: "standard", Settings: map[string]string{"payload_bytes_max": "200"},
	})
	if err != nil {
		return err
	}
	return errors.Join(p.checkPolicies(200), p.checkRoutes(ctx, 200))
}

// Watch implements forward.Source with the control plane's own stream, through the wire format.
func (p *platform) Watch(
	ctx context.Context, _ route.Replica, index uint64,
) iter.Seq2[*pb.WatchRoutesResponse, error] {
	return func(yield func(*pb.WatchRoutesResponse, error) bool) {
		w := watch{routes: p.routes, fresh: p.fresh, index: index}
		w.send = func(m *pb.WatchRoutesResponse) error {
			received := &pb.WatchRoutesResponse{}
			data, err := proto.Marshal(m)
			if !yield(received, errors.Join(err, proto.Unmarshal(data, received))) {
				return context.Canceled
			}
			return nil
		}
		_ = w.run(ctx) // the watcher reconnects
	}
}

// Tenancy implements Dialer.
func (p *platform) Tenancy(id cell.ID, _ []state.Agent) rpc.TenancyServiceClient {
	i, _ := slices.BinarySearchFunc(p.cells, id, func(c *countingCell, id cell.ID) int {
		return cmp.Compare(c.name, id)
	})
	return p.cells[i]
}

// countingCell has an equal share of the tenants, and keeps nothing for any of them.
type countingCell struct {
	rpc.TenancyServiceClient

	platform *platform
	number   int
	name     cell.ID
	sent     map[int64]int // tenants, by their payload_bytes_max
}

func (c *countingCell) Configure(
	_ context.Context, r *pb.ConfigureRequest,
) (*pb.ConfigureResponse, error) {
	for _, t := range r.GetTenants() {
		c.sent[t.GetTerms()["payload_bytes_max"]]++
	}
	return &pb.ConfigureResponse{}, nil
}

func (c *countingCell) MeasureDemand(
	context.Context, *pb.MeasureDemandRequest,
) (*pb.MeasureDemandResponse, error) {
	p := c.platform
	m := &pb.MeasureDemandResponse{Time: timestamppb.New(p.now())}
	for i := c.number; i < p.tenants; i += len(p.cells) {
		m.Tenants = append(m.Tenants, &pb.TenantUse{
			Tenant: string(tenantNumber(i)), ChargedBatch: p.rate(i, 0) * p.now().Unix(),
		})
	}
	return m, nil
}
