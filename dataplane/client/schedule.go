package client

import (
	"context"
	"iter"
	"time"
	"unicode/utf8"

	rpc "github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Schedule submits a job at set times. ID, Job.Operation and either Cron or At are required.
// [pb.ScheduleSpec] documents the other fields' defaults and limits.
type Schedule struct {
	ID string
	// Cron is an expression such as "30 2 * * mon-fri", "@daily", "@every 10m", "@every 3d at
	// 09:00" or "@every 2w on mon,thu at 09:00".
	Cron     string
	TimeZone string    // for Cron, such as Europe/Berlin; UTC when empty
	At       time.Time // the only fire time
	// Start and End bound the fire times of Cron, and are included. To include a whole day, end at
	// its 23:59:59.
	Start, End    time.Time
	Overlap       pb.Overlap    // skip when 0
	CatchUp       pb.CatchUp    // one when 0
	CatchUpWindow time.Duration // 24 h when 0
	Spread        time.Duration // the longest delay of a job after its fire time
	// Job must not have an IdempotencyKey, UniqueKey, NotBefore, Deadline, Traceparent, batch,
	// dependency or callback.
	Job Job
	// Paused creates the schedule in the paused state. Updates ignore it.
	Paused bool
}

func (s *Schedule) spec() (*pb.ScheduleSpec, error) {
	job, err := s.Job.spec()
	if err != nil {
		return nil, err
	}
	if !utf8.ValidString(s.Cron) || !utf8.ValidString(s.TimeZone) {
		return nil, badField("spec.cron", "or time_zone is not UTF-8", "encode it as UTF-8")
	}

	job.IdempotencyKey = s.Job.IdempotencyKey // a generated one does not suit a recurring job
	return &pb.ScheduleSpec{
		Cron: s.Cron, TimeZone: s.TimeZone, At: timeProto(s.At), StartTime: timeProto(s.Start),
		EndTime: timeProto(s.End), Overlap: s.Overlap, CatchUp: s.CatchUp,
		CatchUpWindow: durationProto(s.CatchUpWindow), Spread: durationProto(s.Spread), Job: job,
	}, nil
}

func (c *Client) schedules() rpc.ScheduleServiceClient {
	return rpc.NewScheduleServiceClient(c.conn.HTTP, c.conn.URL, c.conn.Options...)
}

// CreateSchedule creates a schedule. It is idempotent, and returns [ErrAlreadyExists] if the ID
// exists with a different spec.
func (c *Client) CreateSchedule(ctx context.Context, s Schedule) (*pb.Schedule, error) {
	return c.createSchedule(ctx, s, false)
}

// DeclareSchedule creates a schedule, or updates it if its spec differs. An unchanged declaration
// changes nothing and a pause is always kept, so every instance of an application can call it at
// startup. If instances declare different specs, the last call wins.
func (c *Client) DeclareSchedule(ctx context.Context, s Schedule) (*pb.Schedule, error) {
	return c.createSchedule(ctx, s, true)
}

func (c *Client) createSchedule(
	ctx context.Context, s Schedule, update bool,
) (*pb.Schedule, error) {
	spec, err := s.spec()
	if err != nil {
		return nil, err
	}
	answer, err := call(ctx, c, c.schedules().CreateSchedule,
		&pb.CreateScheduleRequest{Id: s.ID, Spec: spec, Paused: s.Paused, UpdateExisting: update})
	c.logScheduleWarning(ctx, answer.GetSchedule())
	return answer.GetSchedule(), err
}

// UpdateSchedule replaces a schedule's spec. Like all calls that name a schedule, it returns
// [ErrNotFound] if the schedule does not exist.
func (c *Client) UpdateSchedule(ctx context.Context, s Schedule) (*pb.Schedule, error) {
	spec, err := s.spec()
	if err != nil {
		return nil, err
	}
	answer, err := call(ctx, c, c.schedules().UpdateSchedule,
		&pb.UpdateScheduleRequest{Id: s.ID, Spec: spec})
	c.logScheduleWarning(ctx, answer.GetSchedule())
	return answer.GetSchedule(), err
}

func (c *Client) logScheduleWarning(ctx context.Context, s *pb.Schedule) {
	if warning := s.GetStatus().GetWarning(); warning != "" && c.retry.log != nil {
		c.retry.log.WarnContext(ctx, "schedule may not fire as intended",
			"schedule", s.GetId(), "warning", warning)
	}
}

// GetSchedule returns a schedule with its next fire times and its recent runs.
func (c *Client) GetSchedule(ctx context.Context, id string) (*pb.Schedule, error) {
	answer, err := call(ctx, c, c.schedules().GetSchedule, &pb.GetScheduleRequest{Id: id})
	return answer.GetSchedule(), err
}

// ListSchedules yields the tenant's schedules. Iteration stops after an error.
func (c *Client) ListSchedules(ctx context.Context) iter.Seq2[*pb.Schedule, error] {
	fetch := func(token string) (*pb.ListSchedulesResponse, error) {
		return call(ctx, c, c.schedules().ListSchedules, &pb.ListSchedulesRequest{PageToken: token})
	}
	return list((*pb.ListSchedulesResponse).GetSchedules, fetch)
}

// DeleteSchedule deletes a schedule but not its jobs. If a response is lost and the call is
// retried, it may return [ErrNotFound] although it succeeded.
func (c *Client) DeleteSchedule(ctx context.Context, id string) error {
	_, err := call(ctx, c, c.schedules().DeleteSchedule, &pb.DeleteScheduleRequest{Id: id})
	return err
}

// PauseSchedule stops a schedule from firing.
func (c *Client) PauseSchedule(ctx context.Context, id string) (*pb.Schedule, error) {
	answer, err := call(ctx, c, c.schedules().PauseSchedule, &pb.PauseScheduleRequest{Id: id})
	return answer.GetSchedule(), err
}

// ResumeSchedule resumes a schedule at its next fire time. Fire times during the pause are skipped.
func (c *Client) ResumeSchedule(ctx context.Context, id string) (*pb.Schedule, error) {
	answer, err := call(ctx, c, c.schedules().ResumeSchedule, &pb.ResumeScheduleRequest{Id: id})
	return answer.GetSchedule(), err
}

// RunSchedule submits a schedule's job now and returns its id. Without force it returns [ErrNotNow]
// while an earlier job has not ended and the overlap policy is skip or queue.
func (c *Client) RunSchedule(ctx context.Context, id string, force bool) (string, error) {
	answer, err := call(ctx, c, c.schedules().RunSchedule,
		&pb.RunScheduleRequest{Id: id, Force: force, RequestId: NewIdempotencyKey()})
	return answer.GetJobId(), err
}

// Backfill selects past fire times.
type Backfill struct {
	// Start and End are inclusive. A zero End means now.
	Start, End time.Time
	// Again includes fire times that already had a job.
	Again bool
}

// BackfillSchedule starts submitting jobs for past fire times and returns their number.
// [Client.GetSchedule] shows the progress. It returns [ErrNotNow] while another backfill is
// running.
func (c *Client) BackfillSchedule(ctx context.Context, id string, b Backfill) (int64, error) {
	answer, err := call(ctx, c, c.schedules().BackfillSchedule, &pb.BackfillScheduleRequest{
		Id: id, StartTime: timeProto(b.Start), EndTime: timeProto(b.End), Again: b.Again,
		RequestId: NewIdempotencyKey(),
	})
	return answer.GetBackfill().GetTotal(), err
}

// StopBackfill stops a schedule's backfill, if any. Jobs that it submitted are kept.
func (c *Client) StopBackfill(ctx context.Context, id string) error {
	_, err := call(ctx, c, c.schedules().BackfillSchedule,
		&pb.BackfillScheduleRequest{Id: id, Stop: true})
	return err
}
