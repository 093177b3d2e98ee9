package console

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// limitedAPI is the API of a tenant whose request rate limit is used up by one list of jobs.
type limitedAPI struct {
	fakeAPI
}

func (a *limitedAPI) Do(r *http.Request) (*http.Response, error) {
	if r.URL.Path == rpc.JobServiceListJobsProcedure {
		a.answer("GetTenantHealth", nil)
	}
	return a.fakeAPI.Do(r)
}

func (a *limitedAPI) tenant() Caller {
	as := a.caller("acme", "read")
	as.HTTP = a
	return as
}

// meteredAPI adds up the request units that a tenant is charged at each instant.
type meteredAPI struct {
	fakeAPI
	lists int
	units map[time.Time]int
}

func (a *meteredAPI) Do(r *http.Request) (*http.Response, error) {
	if r.URL.Path == rpc.JobServiceListJobsProcedure {
		a.lists++
	}
	procedure, _ := wire.Lookup(r.URL.Path)
	a.units[time.Now()] += max(1, procedure.Units)
	return a.fakeAPI.Do(r)
}

func TestRecentJobsMakeNoUpdateMoreExpensive(t *testing.T) {
	const statisticsUnits = 120 // the usage, the statistics and the problems
	for name, list := range map[string]*pb.ListJobsResponse{
		"no jobs": {},
		"a few":   {Jobs: []*pb.Job{{Operation: "mail.send"}}},
		"many":    {Jobs: []*pb.Job{{Operation: "mail.send"}}, NextPageToken: "older"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := &meteredAPI{units: map[time.Time]int{}}
				api.answer("ListJobs", list)
				as := api.caller("acme", "read")
				as.HTTP = api
				r := request(t, as, http.MethodGet, "")
				r.Header.Set("Accept", eventStream)

				_, events := serve(New(Config{}), r)
				if shown := strings.Contains(events, "mail.send"); shown != (len(list.GetJobs()) > 0) {
					t.Errorf("the updates are %s", events)
				}
				if want := int(streamLife / scanRefresh); api.lists != want {
					t.Errorf("got %d lists, want %d", api.lists, want)
				}
				if most := slices.Max(slices.Collect(maps.Values(api.units))); most > statisticsUnits {
					t.Errorf("an update took %d units, want at most %d", most, statisticsUnits)
				}
			})
		})
	}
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
