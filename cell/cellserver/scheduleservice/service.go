package scheduleservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/schedule"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/schedulespec"
	"github.com/fairlead/fairlead/proto/wire"
)

var (
	errScheduleUnknown = errors.New("does not exist: see fairlead schedule list")
	errScheduleExists  = errors.New(
		"already exists with a different spec: update it, or use another id")
	errScheduleStale  = errors.New("was changed concurrently: read it again")
	errScheduleFaulty = errors.New("cannot fire")
	errScheduleOfPlan = errors.New("is defined by the tenant's plan: an operator can change it " +
		"for all tenants with --plan, or pause its operation for this one with fairlead tenant pause")
)

const (
	// timesShown is the number of upcoming fire times that a schedule shows.
	timesShown = 5
	// schedulePageBytesMax ends a page of schedules early, since schedules include their payloads.
	schedulePageBytesMax = 1 << 20
)

// Service serves ScheduleService and fires due schedules while its replica leads.
type Service struct {
	server  *cellserver.Server
	replica *replica.Replica
	cfg     *cellserver.Config
	wake    chan struct{} // capacity 1; signals that a schedule may be due earlier

	planPacer planPacer

	// creating has the ids of the schedules being created, each with a channel that is closed
	// afterwards. It is needed because a version guards only one lane, while ids and schedules_max
	// apply to the whole tenant. The cell's lock guards it.
	creating map[cell.TenantID]map[string]chan struct{}
	// awaited has the ids of the schedules that wait for a job, and released those whose job has
	// finished. Both only save time, since such a schedule is soon due again anyway. The cell's
	// lock guards them.
	awaited  map[cell.JobID]string
	released map[cell.Lane][]string
	// unsynced has the tenants whose schedules may differ from their plan's. The cell's lock guards
	// it.
	unsynced tenantQueue

	loadMu  sync.Mutex // guards load and counted; taken before the cell's lock
	load    *schedule.Load
	counted time.Time
}

// New returns the service. The caller must add its Hooks to the server's replica.
func New(server *cellserver.Server) *Service {
	wrongState := func(err error) cellserver.ErrorMapping {
		return cellserver.ErrorMapping{
			Err: err, Code: connect.CodeFailedPrecondition, Reason: cellserver.ReasonWrongState,
		}
	}
	server.MapErrors([]cellserver.ErrorMapping{
		{Err: errScheduleExists, Code: connect.CodeAlreadyExists, Reason: rejection.ReasonAlreadyExists},
		{Err: errScheduleUnknown, Code: connect.CodeNotFound, Reason: rejection.ReasonNotFound},
		{Err: errScheduleStale, Code: connect.CodeAborted, Reason: cellserver.ReasonChanged},
		wrongState(errScheduleFaulty), wrongState(schedule.ErrRunning), wrongState(schedule.ErrBackfilling),
		wrongState(errScheduleOfPlan),
	}...)
	return &Service{
		server: server, replica: server.Replica(), cfg: server.Config(),
		wake: make(chan struct{}, 1), creating: map[cell.TenantID]map[string]chan struct{}{},
		awaited: map[cell.JobID]string{}, released: map[cell.Lane][]string{},
	}
}

// Hooks returns the hooks that the service needs on its replica.
func (s *Service) Hooks() replica.Hooks {
	return replica.Hooks{Run: s.fireSchedules, Applied: s.applied}
}

func (s *Service) applied(v replica.View, a *replica.Applied) {
	s.noteChangedTenantsLocked(v, a)
	for _, j := range a.Ended {
		s.jobEndedLocked(j)
	}
}

var _ rpc.ScheduleServiceHandler = (*Service)(nil)

// scheduleRef identifies the schedule of a request.
type scheduleRef struct {
	tenant cell.TenantID
	id     string
	known  leader.Epochs // the gateway's epochs for the tenant's lanes
}

func (s *Service) parseRef(ctx context.Context, id string) (scheduleRef, error) {
	tenant, noTenant := s.server.CallerTenant(ctx)
	known, badEpochs := cellserver.EpochsOf(ctx)
	return scheduleRef{tenant, id, known}, cmp.Or(noTenant, badEpochs, cell.CheckScheduleID("id", id))
}

// scheduleAbsentError means that a schedule is not here. It wraps a redirect if the tenant's other
// cell may have it.
type scheduleAbsentError struct {
	id    string
	where error
}

func (e *scheduleAbsentError) Error() string {
	return fmt.Sprintf("schedule %s %v", e.id, errScheduleUnknown)
}

func (e *scheduleAbsentError) Unwrap() []error { return []error{errScheduleUnknown, e.where} }

// findSchedule returns a schedule from a lane that is here. A fenced lane's schedule is returned
// together with the lane's error.
func findSchedule(v replica.View, ref scheduleRef) (scheduleObject, error) {
	for _, c := range cell.Classes() {
		l := v.State.Lane(cell.Lane{Tenant: ref.tenant, Class: c})
		if l == nil || cellserver.Elsewhere(l) {
			continue
		}
		if o := l.Object(engine.ObjectSchedule, ref.id); o != nil && !isRetired(o) {
			return copyScheduleObject(o), cellserver.CheckReadable(l, ref.known[c.Index()])
		}
	}
	return scheduleObject{}, &scheduleAbsentError{
		id: ref.id, where: cellserver.Absent(v, ref.tenant),
	}
}

// retryOnConflict retries decide until the schedule was not changed concurrently. A result that did
// not come from a log entry is returned only if this replica led throughout.
func (s *Service) retryOnConflict(ctx context.Context, decide func() (logged bool, err error)) error {
	term := s.replica.Term()
	if !term.Leading() {
		return replica.ErrNotLeading
	}

	for {
		logged, err := decide()
		switch {
		case errors.Is(err, engine.ErrObjectChanged) && ctx.Err() == nil:
		case logged && err == nil:
			s.Wake()
			return nil
		case errors.As(err, new(*unknownOutcomeError)):
			return err
		case s.replica.Confirm(ctx, term) != nil:
			return replica.ErrNotLeading
		default:
			return err
		}
	}
}

// unknownOutcomeError wraps the error of a call that the leader did not answer, and that may have
// been applied.
type unknownOutcomeError struct{ error }

func (e *unknownOutcomeError) Unwrap() error { return e.error }

// commitFor logs a change that a caller requested.
func (s *Service) commitFor(ctx context.Context, ref scheduleRef, change *leader.Change) error {
	change.Object.Epoch = ref.known[change.Object.Lane.Class.Index()]
	if err := s.replica.Do(ctx, &leader.Call{Change: change}); err != nil {
		return &unknownOutcomeError{err}
	}
	s.server.CountRejections(change.Object.Lane.Tenant, change.JobResult)
	return change.Err
}

// editSchedule logs the change that edit returns, if any, and returns the edited schedule. It calls
// edit again if the schedule was changed concurrently. Its error is an API error.
func (s *Service) editSchedule(
	ctx context.Context, id string, edit func(*storedSchedule, cell.Instant) (*leader.Change, error),
) (sch *storedSchedule, err error) {
	ref, err := s.parseRef(ctx, id)
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}
	if fromPlan(id) {
		_ = s.syncTenant(ctx, ref.tenant) // so that a new schedule is found; syncPlans retries
	}

	err = s.retryOnConflict(ctx, func() (bool, error) {
		o, err := replica.Query2(s.replica, func(v replica.View) (scheduleObject, error) {
			return findSchedule(v, ref)
		})
		if err != nil {
			return false, err
		}

		sch = s.loadSchedule(o)
		if sch.retired != 0 {
			return false, &scheduleAbsentError{id: id, where: errScheduleUnknown}
		}

		change, err := edit(sch, s.timeOfDay())
		if change == nil || err != nil {
			return false, err
		}
		return true, s.commitFor(ctx, ref, change)
	})
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}
	return sch, nil
}

// usable returns an error for a schedule whose rule could not be parsed.
func (sch *storedSchedule) usable() error {
	if sch.fault == nil {
		return nil
	}
	return fmt.Errorf("schedule %s %w: %s", sch.id, errScheduleFaulty, rejectionText(sch.fault))
}

// GetSchedule returns one schedule of the tenant.
func (s *Service) GetSchedule(
	ctx context.Context, req *pb.GetScheduleRequest,
) (*pb.GetScheduleResponse, error) {
	look := func(*storedSchedule, cell.Instant) (*leader.Change, error) { return nil, nil }
	sch, err := s.editSchedule(ctx, req.GetId(), look)
	if err != nil {
		return nil, err
	}
	return &pb.GetScheduleResponse{Schedule: sch.message(timesShown)}, nil
}

// UpdateSchedule replaces a schedule's spec. A fire time that is due still gets its job.
func (s *Service) UpdateSchedule(
	ctx context.Context, req *pb.UpdateScheduleRequest,
) (*pb.UpdateScheduleResponse, error) {
	update := func(sch *storedSchedule, now cell.Instant) (*leader.Change, error) {
		if err := sch.checkOwn(); err != nil {
			return nil, err
		}
		if req.GetSpec() != nil && proto.Equal(sch.spec, req.GetSpec()) {
			return nil, nil
		}
		if g := req.GetGeneration(); g != 0 && g != sch.generation {
			return nil, fmt.Errorf("schedule %s %w", sch.id, errScheduleStale)
		}
		return s.replaceSpec(ctx, sch, now, req.GetSpec(), req.GetDryRun())
	}
	sch, err := s.editSchedule(ctx, req.GetId(), update)
	if err != nil {
		return nil, err
	}
	return &pb.UpdateScheduleResponse{Schedule: sch.message(timesShown)}, nil
}

// replaceSpec gives sch another spec. It returns the change that stores sch, or nil for a dry run.
func (s *Service) replaceSpec(
	ctx context.Context, sch *storedSchedule, now cell.Instant, is *pb.ScheduleSpec, dryRun bool,
) (*leader.Change, error) {
	was, previous := sch.spec, sch.Rule
	if err := cmp.Or(s.setSpec(sch, now, is), s.replica.CheckDisk()); err != nil {
		return nil, err
	}
	if !proto.Equal(was.GetJob(), is.GetJob()) {
		sch.JobEdited()
	}

	retimed := !schedulespec.SameTimes(was, is)
	if retimed {
		sch.Retime(now, previous)
		if err := sch.Upcoming(now); err != nil {
			return nil, convert.Under("spec.", err)
		}
	} else {
		sch.Anchor()
	}

	if dryRun {
		return nil, nil
	}
	if err := s.checkScheduleBudgets(sch.lane.Tenant, was, is); err != nil {
		return nil, err
	}
	if retimed || was.GetSpread().AsDuration() != sch.Spread {
		offset := sch.Offset
		if err := s.chooseOffset(ctx, sch, now); err != nil {
			return nil, err
		}
		sch.Respread(now, offset)
	}
	return sch.change(now), nil
}

// DeleteSchedule removes a schedule.
func (s *Service) DeleteSchedule(
	ctx context.Context, req *pb.DeleteScheduleRequest,
) (*pb.DeleteScheduleResponse, error) {
	remove := func(sch *storedSchedule, _ cell.Instant) (*leader.Change, error) {
		change := sch.write(0, nil)
		change.Object.Delete = true
		return change, sch.checkOwn()
	}
	if _, err := s.editSchedule(ctx, req.GetId(), remove); err != nil {
		return nil, err
	}
	return &pb.DeleteScheduleResponse{}, nil
}

// PauseSchedule stops a schedule from firing. A backfill continues.
func (s *Service) PauseSchedule(
	ctx context.Context, req *pb.PauseScheduleRequest,
) (*pb.PauseScheduleResponse, error) {
	sch, err := s.editSchedule(ctx, req.GetId(), setPaused(true))
	if err != nil {
		return nil, err
	}
	return &pb.PauseScheduleResponse{Schedule: sch.message(timesShown)}, nil
}

// ResumeSchedule lets a schedule fire again.
func (s *Service) ResumeSchedule(
	ctx context.Context, req *pb.ResumeScheduleRequest,
) (*pb.ResumeScheduleResponse, error) {
	sch, err := s.editSchedule(ctx, req.GetId(), setPaused(false))
	if err != nil {
		return nil, err
	}
	return &pb.ResumeScheduleResponse{Schedule: sch.message(timesShown)}, nil
}

func setPaused(paused bool) func(*storedSchedule, cell.Instant) (*leader.Change, error) {
	return func(sch *storedSchedule, now cell.Instant) (*leader.Change, error) {
		if err := sch.checkOwn(); err != nil || sch.Paused == paused {
			return nil, err
		}
		sch.updated = now
		if paused {
			sch.Pause()
		} else {
			sch.Resume(now)
		}
		return sch.change(now), sch.usable()
	}
}

// RunSchedule submits a schedule's job now.
func (s *Service) RunSchedule(
	ctx context.Context, req *pb.RunScheduleRequest,
) (*pb.RunScheduleResponse, error) {
	var job cell.JobID
	run := func(sch *storedSchedule, now cell.Instant) (*leader.Change, error) {
		if err := cmp.Or(checkRequestID(req.GetRequestId()), sch.usable()); err != nil {
			return nil, err
		}

		var repeated bool
		job, repeated = sch.Repeated(req.GetRequestId())
		if repeated && job != (cell.JobID{}) {
			return nil, nil
		} else if repeated {
			return nil, requestIDTaken("a backfill")
		}

		f, err := sch.Manual(now, req.GetForce())
		if err != nil {
			return nil, err
		}

		change, err := s.firingChange(sch, now, f, req.GetRequestId())
		if err == nil {
			job = change.Job.ID
		}
		return change, err
	}
	if _, err := s.editSchedule(ctx, req.GetId(), run); err != nil {
		return nil, err
	}
	return &pb.RunScheduleResponse{JobId: job.String()}, nil
}

func checkRequestID(id string) error {
	if id == "" {
		return nil
	}
	return cell.CheckKey("request_id", id)
}

func requestIDTaken(by string) error {
	return &cell.FieldError{Field: "request_id", Problem: "was used for " + by, Remedy: "use another one"}
}

// BackfillSchedule starts or stops a backfill.
func (s *Service) BackfillSchedule(
	ctx context.Context, req *pb.BackfillScheduleRequest,
) (*pb.BackfillScheduleResponse, error) {
	backfill := func(sch *storedSchedule, now cell.Instant) (_ *leader.Change, err error) {
		start, badStart := wire.ParseTime("start_time", req.GetStartTime())
		end, badEnd := wire.ParseTime("end_time", req.GetEndTime())
		badID := checkRequestID(req.GetRequestId())
		if err := cmp.Or(badStart, badEnd, badID, sch.usable()); err != nil {
			return nil, err
		}

		switch job, repeated := sch.Repeated(req.GetRequestId()); {
		case job != cell.JobID{}:
			return nil, requestIDTaken("a run")
		case repeated:
			return nil, nil
		case req.GetStop():
			sch.Backfill.Next = 0
		default:
			sch.Backfill, err = sch.PlanBackfill(now, start, end, req.GetAgain(),
				s.cfg.Schedules.BackfillMax)
		}

		if err != nil || req.GetDryRun() || sch.Backfill.Total == 0 {
			return nil, err
		}

		sch.Remember(schedule.Request{ID: req.GetRequestId()})
		return sch.change(now), nil
	}
	sch, err := s.editSchedule(ctx, req.GetId(), backfill)
	if err != nil {
		return nil, err
	}
	return &pb.BackfillScheduleResponse{Backfill: backfillTo(sch.Backfill)}, nil
}

// ListSchedules returns a page of the tenant's schedules. A page token names a lane and an id in
// it, so that the lane's rejection leads the gateway to the right cell for each page.
func (s *Service) ListSchedules(
	ctx context.Context, req *pb.ListSchedulesRequest,
) (*pb.ListSchedulesResponse, error) {
	tenant, noTenant := s.server.CallerTenant(ctx)
	known, badEpochs := cellserver.EpochsOf(ctx)
	size, badSize := admit.Page("page_size", req.GetPageSize())
	class, from, badToken := parseScheduleToken(req.GetPageToken())
	if err := cmp.Or(noTenant, badEpochs, badSize, badToken); err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	_ = s.syncTenant(ctx, tenant) // so that the plan's new schedules are listed; syncPlans retries
	resp := &pb.ListSchedulesResponse{}
	err := s.replica.Read(ctx, func() error {
		page := schedulePage{size: size}
		err := replica.Query(s.replica, func(v replica.View) error {
			return page.fill(v.State.Tenant(tenant), class, from, known)
		})

		for _, o := range page.objects {
			if sch := s.loadSchedule(o); sch.retired == 0 {
				resp.Schedules = append(resp.Schedules, sch.message(1))
			}
			s.replica.Yield(ctx)
		}

		resp.NextPageToken = page.next
		return err
	})
	if err != nil {
		return nil, s.server.Fail(ctx, err)
	}
	return resp, nil
}

type schedulePage struct {
	size, bytes int
	objects     []scheduleObject
	next        string
}

// fill adds schedules, starting at the id from in the lane of class first. The caller holds the
// cell's lock.
func (p *schedulePage) fill(
	t *engine.Tenant, first cell.Class, from string, known leader.Epochs,
) error {
	for _, class := range cell.Classes() {
		if t == nil || class.Index() < first.Index() || p.next != "" {
			continue
		}

		if err := cellserver.CheckReadable(t.Lane(class), known[class.Index()]); err != nil && class == first {
			return err
		} else if err != nil {
			p.next = class.String() + "."
			break
		}

		t.Lane(class).Objects(engine.ObjectSchedule, from, func(o *engine.Object) bool {
			if len(p.objects) == p.size || p.bytes >= schedulePageBytesMax {
				p.next = class.String() + "." + o.ID
				return false
			}
			p.objects, p.bytes = append(p.objects, copyScheduleObject(o)), p.bytes+len(o.Data)
			return true
		})
		from = ""
	}
	return nil
}

func parseScheduleToken(token string) (class cell.Class, from string, err error) {
	if token == "" {
		return cell.ClassInteractive, "", nil
	}
	for _, class := range cell.Classes() {
		if from, ok := strings.CutPrefix(token, class.String()+"."); ok {
			return class, from, nil
		}
	}
	return 0, "", cell.Invalidf("page_token",
		"pass next_page_token unchanged, or start without one",
		"does not belong to this list")
}
