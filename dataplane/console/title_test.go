package console

import (
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPagesHaveNames(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	api.answer("SearchFailures", &pb.SearchFailuresResponse{Groups: []*pb.FailureGroup{{Jobs: 3}}})
	api.answer("ListSchedules",
		&pb.ListSchedulesResponse{Schedules: []*pb.Schedule{{}}, NextPageToken: "next"})
	api.answer("ListPlanSchedules", nil)

	for target, want := range map[string]string{
		"jobs":                            "Jobs",
		"jobs?tenant=acme":                "Jobs of acme",
		"failures?state=failed":           "Failures (3)",
		"tenant?tenant=acme":              "Tenant acme",
		"tenants?plan=pro&cell=a":         "Tenants of the plan pro in a (0)",
		"batches":                         "Batches (0)",
		"schedules?tenant=acme":           "Schedules of acme (1+)",
		"schedules?tenant=acme&page=next": "Schedules of acme",
		"schedules":                       "Schedules", // a failed call must not count as 0
	} {
		_, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, target))
		if !strings.Contains(html.UnescapeString(body), ">"+want+"</h1>") {
			t.Errorf("%s is not named %q:\n%s", target, want, body)
		}
	}
}

func TestTabsShowTheStatesThatTheFilterKeeps(t *testing.T) {
	c, api := New(Config{}), &fakeAPI{}
	current := regexp.MustCompile(`aria-current="true">(?:<span.*?</span>)?(\w+)`)
	for state, want := range map[string][]string{
		"":                {"All"},
		"leased":          {"Running"},
		"running":         {"Running"},
		stateUnsuccessful: {"Failed", "Quarantined", "Expired"},
	} {
		_, body := serve(c, request(t, api.caller("", "operate"), http.MethodGet, "jobs?state="+state))
		var got []string
		for _, tab := range current.FindAllStringSubmatch(body, -1) {
			got = append(got, tab[1])
		}
		if !slices.Equal(got, want) {
			t.Errorf("state=%s selects the tabs %q, want %q", state, got, want)
		}

		kept := state == "" || strings.Contains(body, `type="hidden" name="state" value="`+state+`"`)
		if !kept || strings.Contains(body, `<select name="state"`) {
			t.Errorf("state=%s: want a hidden field and no menu:\n%s", state, body)
		}
	}
}
