package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// fakeBulk changes three jobs per call, and has capacity to retry five.
type fakeBulk struct {
	fairleadv1connect.UnimplementedJobServiceHandler
	left   int64
	filter *fairleadv1.JobFilter
	fail   error
}

func (f *fakeBulk) take(token string, m *fairleadv1.JobFilter) (int64, string) {
	f.filter = m
	n := min(f.left, 3)
	f.left -= n
	if f.left > 0 {
		return n, token + "x"
	}
	return n, ""
}

func (f *fakeBulk) CountJobs(
	_ context.Context, req *fairleadv1.CountJobsRequest,
) (*fairleadv1.CountJobsResponse, error) {
	n, next := f.take(req.GetPageToken(), req.GetFilter())
	return &fairleadv1.CountJobsResponse{Jobs: n, NextPageToken: next}, nil
}

func (f *fakeBulk) CancelJobs(
	_ context.Context, req *fairleadv1.CancelJobsRequest,
) (*fairleadv1.CancelJobsResponse, error) {
	if f.fail != nil && req.GetPageToken() != "" {
		return nil, f.fail
	}
	n, next := f.take(req.GetPageToken(), req.GetFilter())
	return &fairleadv1.CancelJobsResponse{Cancelled: n, Passed: 1, NextPageToken: next}, nil
}

func (f *fakeBulk) RetryJobs(
	_ context.Context, req *fairleadv1.RetryJobsRequest,
) (*fairleadv1.RetryJobsResponse, error) {
	n, next := f.take(req.GetPageToken(), req.GetFilter())
	resp := &fairleadv1.RetryJobsResponse{Retried: n, NextPageToken: next}
	if req.GetPageToken() != "" {
		resp.Rejection = &fairleadv1.Rejection{
			Code: "resource_exhausted", Limit: "backlog_jobs_max",
		}
	}
	return resp, nil
}

// Bulk calls continue until they finish, run out of capacity or fail, and report their progress.
func TestBulk(t *testing.T) {
	f := &fakeBulk{}
	c := &Client{service: f, retry: newRetrier(Config{AttemptsMax: 1}.withDefaults())}
	chosen := Filter{
		Operation: "op", Class: cell.ClassBatch, Labels: map[string]string{"batch": "7"},
		OlderThan: time.Hour,
	}
	f.left = 8
	if n, err := c.Count(t.Context(), chosen); n != 8 || err != nil {
		t.Errorf("counted %d, %v", n, err)
	}
	m := f.filter
	if m.GetOperation() != "op" || m.GetClass() != 2 || m.GetLabels()["batch"] != "7" ||
		m.GetOlderThan().AsDuration() != time.Hour || m.GetNewerThan() != nil {
		t.Errorf("asked for %v", m)
	}
	f.left = 8
	calls := 0
	sum, err := c.CancelAll(t.Context(), chosen, func(Changed) { calls++ })
	if err != nil || sum != (Changed{Jobs: 8, Passed: 3}) || calls != 3 {
		t.Errorf("cancelled %+v in %d calls, %v", sum, calls, err)
	}
	f.left = 8
	if _, err = c.CancelAll(t.Context(), Filter{ErrorContains: "declined"}, nil); err != nil {
		t.Errorf("cancelling by error: %v", err)
	}
	f.left, f.fail = 8, errors.New("gone")
	if sum, err = c.CancelAll(t.Context(), Filter{}, nil); err == nil || sum.Jobs != 3 {
		t.Errorf("cancelled %+v, %v", sum, err)
	}
	f.left = 100
	sum, err = c.RetryAll(t.Context(), Filter{}, nil)
	if err != nil || sum.Jobs != 6 || !errors.Is(sum.Why, ErrLimited) {
		t.Errorf("retried %+v, %v", sum, err)
	}
}
