package console

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPageFloodDelaysOnlyItsTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost, asked = 40 * time.Millisecond, 500
		c, api := New(Config{}), &fakeAPI{}
		var made atomic.Int64
		costly := route{build: func(context.Context, *visit) (*page, error) {
			time.Sleep(cost)
			return &page{}, nil
		}}
		var flood sync.WaitGroup
		for range asked {
			flood.Go(func() {
				_, err := c.build(t.Context(), costly, &visit{Caller: api.caller("hooli", "read")})
				if err == nil {
					made.Add(1)
				} else if errorPage(err).status != http.StatusTooManyRequests {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		for _, other := range []Caller{api.caller("acme", "read"), api.caller("", "operate")} {
			began := time.Now()
			_, err := c.build(t.Context(), costly, &visit{Caller: other})
			if took := time.Since(began); err != nil || took != cost {
				t.Errorf("tenant %q: %v after %v", other.Tenant, err, took)
			}
		}
		flood.Wait()
		if used := time.Duration(made.Load()) * cost; used < pageTimeout/4 || used > pageTimeout/2 {
			t.Errorf("the flood got %v of %v", used, pageTimeout)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if n := len(c.limiter.byTenant); n > 0 {
			t.Errorf("%d queues are left", n)
		}
	})
}

// backlogAPI lists a job only after some empty pages.
type backlogAPI struct {
	fakeAPI

	emptyPages int
}

func (b *backlogAPI) Do(r *http.Request) (*http.Response, error) {
	if strings.HasSuffix(r.URL.Path, "/ListJobs") {
		list := &pb.ListJobsResponse{NextPageToken: "older"}
		b.emptyPages--
		if b.emptyPages < 0 {
			list.Jobs = []*pb.Job{{Id: "job_oldest", State: pb.JobState_JOB_STATE_LEASED}}
		}
		b.answer("ListJobs", list)
	}
	return b.fakeAPI.Do(r)
}

func TestRunningJobsAreFoundBehindABacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &backlogAPI{emptyPages: 10}
		as := api.caller("hooli", "read")
		as.HTTP = api
		_, body := serve(New(Config{}), request(t, as, http.MethodGet, "jobs?state=leased"))
		if !strings.Contains(body, "job_oldest") {
			t.Error(body)
		}
	})
}

func TestALargeBacklogIsSearchedForRetriesOnlyOnRequest(t *testing.T) {
	for ready, want := range map[int64]string{
		retryBacklogMax:     "and 3 jobs are being retried",
		retryBacklogMax + 1: "at least 3 jobs are being retried",
	} {
		api := &fakeAPI{}
		api.answer("CountMatches", &pb.CountMatchesResponse{Jobs: ready})
		api.answer("SearchFailures", &pb.SearchFailuresResponse{Groups: []*pb.FailureGroup{{Jobs: 3}}})

		text := textOf(t, api, "failures")
		offered := strings.Contains(text, "Search the backlog")
		if !strings.Contains(text, want) || offered != (ready > retryBacklogMax) {
			t.Errorf("with %d ready jobs: %s", ready, text)
		}
	}
}

func TestUpdatesOfAnOverviewShareItsSearches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &fakeAPI{}
		api.answer("SearchJobs", &pb.SearchJobsResponse{NextPageToken: "older"})
		v := &visit{Caller: api.caller("", "operate")}
		update := func() {
			v.now = time.Now()
			v.recent.refresh(t.Context(), v, "")
			v.backlogs.refresh(t.Context(), v)
		}
		update()

		// From here on, an error shows that a call was made.
		api.answer("SearchJobs", nil)
		api.answer("GetOverview", nil)
		for _, want := range []bool{false, true} {
			time.Sleep(scanRefresh / 2)
			update()
			if (v.recent.err != nil) != want || (v.backlogs.err != nil) != want {
				t.Errorf("want new searches: %v, got %v and %v", want, v.recent.err, v.backlogs.err)
			}
		}
	})
}
