package client

import (
	"context"
	"iter"
	"time"
	"unicode/utf8"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Schedule says when which job is submitted. ID, Job.Operation and one of Cron and At are required;
// [fairleadv1.ScheduleSpec] states the defaults and bounds of the rest.
type Schedule struct {
	ID       string
	Cron     string    // such as "30 2 * * mon-fri", "@daily" or "@every 10m"
	TimeZone string    // that Cron is read in, such as Europe/Berlin; UTC when empty
	At       time.Time // the only fire time
	// Start and End bound the fire times of Cron.
	Start, End    time.Time
	Overlap       fairleadv1.Overlap // skip when 0
	CatchUp       fairleadv1.CatchUp // one when 0
	CatchUpWindow time.Duration      // 24 h when 0
	Spread        time.Duration      // how much later than its fire time a job may be submitted
	// Job has no IdempotencyKey, NotBefore, Deadline or Traceparent, and no batch, dependency or
	// callback.
	Job Job
	// Paused creates it paused. An update leaves that as it is.
	Paused bool
}

func (s *Schedule) spec() (*fairleadv1.ScheduleSpec, error) {
	job, err := s.Job.spec()
	if err != nil {
		return nil, err
	}
	if !utf8.ValidString(s.Cron) || !utf8.ValidString(s.TimeZone) {
		return nil, badField("spec.cron", "or time_zone is not UTF-8", "encode it as UTF-8")
	}
	// Job.spec makes a key, and a deadline from DeadlineAfter. Both would fit one job only.
	job.IdempotencyKey, job.Deadline = s.Job.IdempotencyKey, timeProto(s.Job.Deadline)
	return &fairleadv1.ScheduleSpec{
		Cron: s.Cron, TimeZone: s.TimeZone, At: timeProto(s.At), StartTime: timeProto(s.Start),
		EndTime: timeProto(s.End), Overlap: s.Overlap, CatchUp: s.CatchUp,
		CatchUpWindow: durationProto(s.CatchUpWindow), Spread: durationProto(s.Spread), Job: job,
	}, nil
}

func (c *Client) schedules() fairleadv1connect.ScheduleServiceClient {
	return fairleadv1connect.NewScheduleServiceClient(c.conn.HTTP, c.conn.URL, c.conn.Options...)
}

// callSchedule makes a call for c's tenant about the schedule with that id.
func callSchedule[Q, A any](
	ctx context.Context, c *Client, id string, do func(context.Context, *Q) (*A, error), req *Q,
) (*A, error) {
	if c.party != nil && c.party.fault != nil {
		return nil, new(*c.party.fault)
	}
	if !utf8.ValidString(id) {
		return nil, badField("id", "is not UTF-8", "use letters, digits and . _ : -")
	}
	return Call(c.party.context(ctx), c, do, req)
}

// CreateSchedule creates a schedule. It is safe to repeat, and returns [ErrAlreadyExists] when the
// id has another spec.
func (c *Client) CreateSchedule(ctx context.Context, s Schedule) (*fairleadv1.Schedule, error) {
	spec, err := s.spec()
	if err != nil {
		return nil, err
	}
	answer, err := callSchedule(ctx, c, s.ID, c.schedules().CreateSchedule,
		&fairleadv1.CreateScheduleRequest{Id: s.ID, Spec: spec, Paused: s.Paused})
	return answer.GetSchedule(), err
}

// UpdateSchedule replaces the spec of a schedule. It returns [ErrNotFound] when there is none, as
// do all calls that name a schedule.
func (c *Client) UpdateSchedule(ctx context.Context, s Schedule) (*fairleadv1.Schedule, error) {
	spec, err := s.spec()
	if err != nil {
		return nil, err
	}
	answer, err := callSchedule(ctx, c, s.ID, c.schedules().UpdateSchedule,
		&fairleadv1.UpdateScheduleRequest{Id: s.ID, Spec: spec})
	return answer.GetSchedule(), err
}

// GetSchedule returns a schedule with its next fire times and its recent runs.
func (c *Client) GetSchedule(ctx context.Context, id string) (*fairleadv1.Schedule, error) {
	answer, err := callSchedule(ctx, c, id, c.schedules().GetSchedule,
		&fairleadv1.GetScheduleRequest{Id: id})
	return answer.GetSchedule(), err
}

// ListSchedules yields the tenant's schedules. An error is the last thing it yields.
func (c *Client) ListSchedules(ctx context.Context) iter.Seq2[*fairleadv1.Schedule, error] {
	return func(yield func(*fairleadv1.Schedule, error) bool) {
		for req := (&fairleadv1.ListSchedulesRequest{}); ; {
			page, err := callSchedule(ctx, c, "", c.schedules().ListSchedules, req)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, s := range page.GetSchedules() {
				if !yield(s, nil) {
					return
				}
			}
			if req.PageToken = page.GetNextPageToken(); req.GetPageToken() == "" {
				return
			}
		}
	}
}

// DeleteSchedule removes a schedule and leaves its jobs. It may return [ErrNotFound] for a schedule
// that it removed itself, when the first answer was lost.
func (c *Client) DeleteSchedule(ctx context.Context, id string) error {
	_, err := callSchedule(ctx, c, id, c.schedules().DeleteSchedule,
		&fairleadv1.DeleteScheduleRequest{Id: id})
	return err
}

// PauseSchedule stops a schedule's firing.
func (c *Client) PauseSchedule(ctx context.Context, id string) (*fairleadv1.Schedule, error) {
	answer, err := callSchedule(ctx, c, id, c.schedules().PauseSchedule,
		&fairleadv1.PauseScheduleRequest{Id: id})
	return answer.GetSchedule(), err
}

// ResumeSchedule goes on with the next fire time to come. Those during the pause get no job.
func (c *Client) ResumeSchedule(ctx context.Context, id string) (*fairleadv1.Schedule, error) {
	answer, err := callSchedule(ctx, c, id, c.schedules().ResumeSchedule,
		&fairleadv1.ResumeScheduleRequest{Id: id})
	return answer.GetSchedule(), err
}

// RunSchedule submits a schedule's job now and returns its id. Without force it returns [ErrNotNow]
// while an earlier job has not ended and the overlap policy is skip or queue.
func (c *Client) RunSchedule(ctx context.Context, id string, force bool) (string, error) {
	answer, err := callSchedule(ctx, c, id, c.schedules().RunSchedule,
		&fairleadv1.RunScheduleRequest{Id: id, Force: force, RequestId: NewIdempotencyKey()})
	return answer.GetJobId(), err
}

// Backfill chooses past fire times.
type Backfill struct {
	// Start and End are included. End is now when it is zero.
	Start, End time.Time
	// Again includes the fire times that have had a job.
	Again bool
}

// BackfillSchedule begins to submit jobs for past fire times, and returns how many there are.
// [Client.GetSchedule] shows the progress. It returns [ErrNotNow] while another is under way.
func (c *Client) BackfillSchedule(ctx context.Context, id string, b Backfill) (int64, error) {
	answer, err := callSchedule(ctx, c, id, c.schedules().BackfillSchedule,
		&fairleadv1.BackfillScheduleRequest{
			Id: id, StartTime: timeProto(b.Start), EndTime: timeProto(b.End), Again: b.Again,
			RequestId: NewIdempotencyKey(),
		})
	return answer.GetBackfill().GetTotal(), err
}

// StopBackfill ends the backfill of a schedule, if one is under way. Its jobs stay.
func (c *Client) StopBackfill(ctx context.Context, id string) error {
	_, err := callSchedule(ctx, c, id, c.schedules().BackfillSchedule,
		&fairleadv1.BackfillScheduleRequest{Id: id, Stop: true})
	return err
}
