package console

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// limitedAPI is the API of a tenant whose request rate limit is used up by one list of jobs.
type limitedAPI struct {
	fakeAPI
	lists int
}

func (a *limitedAPI) Do(r *http.Request) (*http.Response, error) {
	if r.URL.Path == rpc.JobServiceListJobsProcedure {
		a.lists++
		a.answer("GetTenantHealth", nil)
	}
	return a.fakeAPI.Do(r)
}

func (a *limitedAPI) tenant() Caller {
	as := a.caller("acme", "read")
	as.HTTP = a
	return as
}

func TestUpdatesOfATenantsOverviewShareItsList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := &limitedAPI{}
		api.answer("ListJobs", &pb.ListJobsResponse{NextPageToken: "older"})
		v := &visit{Caller: api.tenant()}

		for range 10 {
			v.now = time.Now()
			v.recent.refresh(t.Context(), v, "acme")
			time.Sleep(scanRefresh / 5)
		}
		if api.lists != 2 {
			t.Errorf("got %d lists, want 2", api.lists)
		}
	})
}

func TestRecentJobsDoNotDisplaceATenantsProblems(t *testing.T) {
	const summary = "The disk is full."
	api := &limitedAPI{}
	api.answer("GetTenantHealth", &pb.GetTenantHealthResponse{
		Health: &pb.Health{Problems: []*pb.Problem{{Summary: summary}}},
	})

	_, body := serve(New(Config{}), request(t, api.tenant(), http.MethodGet, ""))
	if !strings.Contains(body, "<h1>"+summary) {
		t.Error(body)
	}
}

// A job may have run a minute ago, if its retention is short and the statistics were lost.
func TestAnEmptyOverviewClaimsOnlyThatNoJobIsStored(t *testing.T) {
	api := &fakeAPI{}
	_, body := serve(New(Config{}), request(t, api.caller("acme", "read"), http.MethodGet, ""))
	if !strings.Contains(body, "<h1>You have no stored jobs.") {
		t.Error(body)
	}
}
