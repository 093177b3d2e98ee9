package statusservice

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/change"
	"github.com/fairlead/fairlead/cell/clock"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/shed"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// Status serves StatusService to operators.
type Status struct{ service *Service }

var _ rpc.StatusServiceHandler = Status{}

// Status returns the handler of StatusService.
func (s *Service) Status() Status { return Status{service: s} }

// lanesDefault is the default number of lanes in a status.
const lanesDefault = 20

// GetStatus returns the cell's current status.
func (h Status) GetStatus(
	ctx context.Context, req *pb.GetStatusRequest,
) (*pb.GetStatusResponse, error) {
	s := h.service
	lanes := cmp.Or(int(req.GetLanesMax()), lanesDefault)
	if lanes < 0 || lanes > admit.PageMax {
		return nil, s.server.Fail(ctx,
			cell.Invalidf("lanes_max", "use a value in that range", "is outside 0 to 500"))
	}

	cen := census{lanesMax: lanes, now: s.replica.Now(), jobs: &pb.JobCounts{}}
	var window time.Duration
	if req.GetOperations() {
		s.replica.View(func(v replica.View) { cen.operations, window = s.recentOperations(v) })
	}
	if err := s.replica.Scan(ctx, cen.step); err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	var sessions []leader.SessionInfo
	resp, err := replica.Query2(s.replica, func(v replica.View) (resp *pb.GetStatusResponse, err error) {
		resp, sessions, err = s.overview(v, &cen)
		return resp, err
	})
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	resp.Disk, resp.Clocks, resp.LogAhead = s.diskStatus(), s.clockStatus(), wire.Duration(s.replica.Ahead())
	resp.Memory, resp.Refusals = s.memoryStatus(), s.server.RecentRejections(ctx)
	resp.Overload = s.overloadStatus()
	resp.Observed = s.observedStatus()
	resp.Operations, resp.OperationsWindow = cen.operations.sorted(), wire.Duration(window)
	leader.SortSessions(sessions)

	for i := range sessions {
		resp.Workers = append(resp.Workers, workerTo(&sessions[i]))
	}

	for _, h := range s.replica.Stats().LongHolders() {
		resp.LockHolders = append(resp.LockHolders, &pb.LockHolder{
			Name: h.Name, Times: h.Times, Longest: durationpb.New(h.Longest),
		})
	}
	return resp, nil
}

// overview returns the cell-wide part of the status, including the census, and the workers'
// sessions, unsorted.
func (s *Service) overview(
	v replica.View, cen *census,
) (*pb.GetStatusResponse, []leader.SessionInfo, error) {
	if v.Leader == nil {
		return nil, nil, replica.ErrNotLeading
	}

	_, bytes := v.State.Live()
	stats := s.replica.Stats()
	accepted, finished, rejected := stats.Jobs(v)
	scheduling := v.Leader.Query().Scheduling()
	resp := &pb.GetStatusResponse{
		Cell:           s.cfg.Cell,
		Version:        s.cfg.Version,
		StartTime:      timestamppb.New(stats.Started()),
		Policy:         scheduling.Policy.String(),
		Isolation:      scheduling.EffectiveIsolation().String(),
		KeptMaxPercent: scheduling.KeptMaxPercent,
		Jobs:           cen.jobs,
		BacklogBytes:   bytes,
		Lanes:          cen.lanes(),
		CountersSince:  timestamppb.New(stats.Started()),
		AcceptedTotal:  int64(accepted),
		FinishedTotal:  int64(finished), // below 2^63
		RejectedTotal:  int64(rejected), // below 2^63
		CostUnit:       v.Leader.Query().CostUnit(),
		SlotsElsewhere: v.Leader.Query().SlotsElsewhere(),
	}
	for i, c := range cell.Classes() {
		use, other := v.Leader.Query().Use(c), v.Leader.Query().Use(cell.Classes()[1-i])
		resp.Classes = append(resp.Classes, &pb.ClassStatus{
			Class: wire.Class(c), Nominal: use.Nominal, Lendable: use.Lendable, Used: use.Used,
			Ready: cen.ready[i], Limit: use.Limit, Lent: use.Lent, Reserved: use.Reserved.Float(),
			NominalParts: scheduling.Bulkheads[i].NominalParts,
			// Slots that this class withholds from the other.
			HeldBack: other.HeldBack, HeldBackUntil: wire.Time(other.Until),
		})
	}

	resp.Headroom = wire.Each(v.Leader.Query().Headroom(), headroomTo)
	resp.Activity, resp.Failures = s.Activity(v)
	index, snapshot, logged := stats.LogPosition(v)
	resp.Log = &pb.LogStatus{Index: index, SnapshotIndex: snapshot, BytesSinceSnapshot: logged}
	return resp, v.Leader.Query().Sessions(), nil
}

func headroomTo(h sched.Headroom) *pb.HeadroomStatus {
	m := &pb.HeadroomStatus{Slots: h.Slots, Short: h.Short, Quiet: h.Quiet, Reserved: h.Reserved}
	m.Operations = wire.Strings(h.Operations)
	m.Tenants = wire.Strings(h.Tenants)
	return m
}

// census counts jobs and finds the lanes with the oldest waiting jobs, a few tenants at a time. It
// skips lanes that are elsewhere, since their own cell counts them.
type census struct {
	lanesMax   int // the limit on oldest
	now        cell.Instant
	tenants    int // visited so far
	jobs       *pb.JobCounts
	ready      [2]int64 // by class
	oldest     []waitingLane
	operations operationRows // nil unless they were requested
}

const (
	// censusPiece is the number of tenants visited per hold of the cell's lock.
	censusPiece = 128
	// censusOperations ends a hold early if its tenants have that many operations.
	censusOperations = 4096
)

// waitingLane is a lane with live jobs.
type waitingLane struct {
	status *pb.LaneStatus
	since  cell.Instant // when its first waiting job was accepted
}

func (cen *census) step(v replica.View) (more bool, err error) {
	if v.Leader == nil {
		return false, replica.ErrNotLeading
	}

	end := min(v.State.TenantCount(), cen.tenants+censusPiece)
	for operations := 0; cen.tenants < end && operations < censusOperations; cen.tenants++ {
		for i, c := range cell.Classes() {
			l := v.State.TenantAt(cen.tenants).Lane(c)
			if cellserver.Elsewhere(l) {
				continue
			}
			cen.ready[i] += l.Count(engine.Ready)
			cen.count(l)
			if cen.operations != nil {
				cen.operations.addJobs(l)
				operations += l.Operations()
			}
			if live, _ := l.Live(); live > 0 && cen.lanesMax > 0 {
				cen.keep(v, l)
			}
		}
	}
	return cen.tenants < v.State.TenantCount(), nil
}

func (cen *census) count(l *engine.Lane) {
	jobs := cen.jobs
	_, sidelined := l.Sidelined()
	jobs.Sidelined += sidelined
	jobs.Delayed += l.Count(engine.Delayed)
	jobs.Ready += l.Count(engine.Ready)
	jobs.Leased += l.Count(engine.Leased)
	jobs.Succeeded += l.Count(engine.Succeeded)
	jobs.Failed += l.Count(engine.Failed)
	jobs.Cancelled += l.Count(engine.Cancelled)
	jobs.Expired += l.Count(engine.Expired)
	jobs.Quarantined += l.Count(engine.Quarantined)
}

// keep adds a lane to oldest if it is old enough.
func (cen *census) keep(v replica.View, l *engine.Lane) {
	at, waits := v.Leader.Query().Oldest(l.ID)
	if !waits {
		at = math.MaxInt64
	}

	order := func(lane waitingLane, b cell.Instant) int {
		return cmp.Or(cmp.Compare(min(lane.since, cen.now), min(b, cen.now)),
			cmp.Compare(lane.status.GetTenant(), string(l.ID.Tenant)),
			cmp.Compare(lane.status.GetClass(), wire.Class(l.ID.Class)))
	}
	i, _ := slices.BinarySearchFunc(cen.oldest, at, order)
	if i == cen.lanesMax {
		return
	}

	_, bytes := l.Live()
	m := &pb.LaneStatus{
		Tenant: string(l.ID.Tenant), Class: wire.Class(l.ID.Class), Ready: l.Count(engine.Ready),
		Delayed: l.Count(engine.Delayed),
		Leased:  l.Count(engine.Leased), BacklogBytes: bytes, ChargedCost: int64(l.Charged),
		Pauses: pausesTo(l),
	}
	_, m.Sidelined = l.Sidelined()
	if waits {
		m.OldestWait = durationpb.New(max(0, cen.now.Sub(at)))
	}
	if len(cen.oldest) == cen.lanesMax {
		cen.oldest = cen.oldest[:cen.lanesMax-1]
	}
	cen.oldest = slices.Insert(cen.oldest, i, waitingLane{m, at})
}

// concerns reports whether a pause is worth showing for a lane. Every tenant's policy has the pauses
// of all tenants, but they matter only where the operation has jobs.
func concerns(p tenancy.Pause, l *engine.Lane) bool {
	return (p.Class == 0 || p.Class == l.ID.Class) && (!p.AllTenants || l.HasOperation(p.Operation))
}

// hasPause reports whether a pause concerns one of a tenant's lanes.
func hasPause(t *engine.Tenant) bool {
	for p := range t.Policy.Pauses.All() {
		if concerns(p, t.Lane(cell.ClassInteractive)) || concerns(p, t.Lane(cell.ClassBatch)) {
			return true
		}
	}
	return false
}

// pausesTo returns the pauses that concern a lane.
func pausesTo(l *engine.Lane) []*pb.TenantPause {
	var all []*pb.TenantPause
	for p := range l.Tenant.Policy.Pauses.All() {
		if concerns(p, l) {
			all = append(all, wire.PauseMessage(p))
		}
	}
	return all
}

func (cen *census) lanes() []*pb.LaneStatus {
	return wire.Each(cen.oldest, func(l waitingLane) *pb.LaneStatus { return l.status })
}

// memoryStatus returns the process's memory use, or nil if it is unknown.
func (s *Service) memoryStatus() *pb.MemoryStatus {
	if s.cfg.Memory == nil {
		return nil
	}
	m := s.cfg.Memory()
	return &pb.MemoryStatus{UsedBytes: m.Used, BudgetBytes: m.Budget, BudgetSource: m.Source}
}

func workerTo(info *leader.SessionInfo) *pb.WorkerStatus {
	m := &pb.WorkerStatus{
		Session:  info.ID.Name,
		Worker:   info.Worker,
		Slots:    info.Slots,
		Prefetch: info.Prefetch,
		Held:     info.Held,
		LastSeen: wire.Time(info.Seen),
		Running:  info.Running,
		Gone:     info.Gone,
		Silent:   info.Silent,
		Shared:   info.Shared,
	}
	m.Operations = wire.Strings(info.Operations)

	a := &info.Activity
	m.Succeeded, m.Failed, m.Fault = a.Succeeded, a.Failed, a.Fault.String()
	if len(info.SlowedFor) > 0 {
		m.Fault, m.SlowedOperations = change.Failing.String(), wire.Strings(info.SlowedFor)
	}
	if attempts := a.Succeeded + a.Failed; attempts > 0 {
		m.RunTime = durationpb.New(a.Ran / time.Duration(attempts))
	}
	return m
}

// clockStatus returns the other replicas' clocks.
func (s *Service) clockStatus() []*pb.ClockStatus {
	if s.cfg.Clocks == nil {
		return nil
	}
	clocks := s.cfg.Clocks()
	var all []*pb.ClockStatus
	for _, name := range slices.Sorted(maps.Keys(clocks)) {
		ahead := clocks[name]
		all = append(all, &pb.ClockStatus{
			Replica: name, Ahead: durationpb.New(ahead), Wrong: ahead.Abs() > clock.SkewMax,
		})
	}
	return all
}

// diskStatus returns the result of the last disk check, or nil if there was none.
func (s *Service) diskStatus() *pb.DiskStatus {
	d := s.replica.Stats().Disk()
	if d == nil {
		return nil
	}
	return &pb.DiskStatus{
		FreeBytes: d.Free, FreeBytesMin: d.Min, ReservedBytes: d.Reserved, Full: d.Full(),
		FullReplicas: d.FullReplicas(),
	}
}

// overloadStatus returns the state of load shedding for the API, or nil on a follower.
func (s *Service) overloadStatus() *pb.OverloadStatus {
	st, ok := s.replica.Overload()
	if !ok {
		return nil
	}

	m := &pb.OverloadStatus{
		Mode: string(st.Mode), Level: st.Level, Since: wire.Time(st.Since),
		Pressures: map[string]float64{}, ShedJobs: map[string]int64{},
	}
	for signal, pressure := range st.Pressures {
		m.Pressures[shed.Signal(signal).String()] = pressure
	}

	for rank := shed.Interactive; rank <= shed.Test; rank++ {
		m.ShedJobs[rank.String()] = st.Shed[rank]
	}

	if st.Level == 0 {
		return m
	}

	verb, why := "sheds", st.Cause.Symptom()
	if st.Mode == shed.Observe {
		verb = "would shed"
	}
	if st.Pressures[st.Cause] < 1 {
		why = "it is recovering"
	}

	m.Cause = st.Cause.String()
	m.Message = fmt.Sprintf("the cell %s %s: %s (%s)", verb, st.Affected(), why, st.Cause.Setting())
	return m
}

func (s *Service) observedStatus() (all []*pb.RefusalCount) {
	_, worst := s.server.Hits()
	for _, o := range worst {
		all = append(all, &pb.RefusalCount{
			Reason: strings.ToUpper(o.Limit), By: "cell", Tenant: string(o.Tenant), Count: o.Count,
			LastTime: wire.Time(o.Last),
		})
	}
	return all
}
