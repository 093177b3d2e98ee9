package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// listen opens a stream, and delivers its events when it has ended.
func listen(t *testing.T, c *Console, as Caller) <-chan []update {
	ended := make(chan []update, 1)
	go func() {
		r := request(t, as, http.MethodGet, "")
		r.Header.Set("Accept", eventStream)
		_, body := serve(c, r)
		var updates []update
		for event := range strings.SplitSeq(body, "\n\n") {
			if data, ok := strings.CutPrefix(event, "data: "); ok {
				var u update
				if err := json.Unmarshal([]byte(data), &u); err != nil {
					t.Error(err)
				}
				updates = append(updates, u)
			}
		}
		ended <- updates
	}()
	synctest.Wait()
	return ended
}

func TestStreamSendsChangesAndOutlivesAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := New(Config{}), &fakeAPI{}
		ended := listen(t, c, api.caller("", "operate"))
		time.Sleep(RefreshDefault * 5 / 2)
		api.answer("GetOverview", nil)
		time.Sleep(RefreshDefault)
		api.answer("GetOverview", &pb.GetOverviewResponse{Verdict: &pb.Verdict{Headline: "News"}})
		u := <-ended
		if len(u) != int(streamLife/RefreshDefault) {
			t.Fatalf("%d events", len(u))
		}
		if u[0].Main == "" || u[1].Main != "" || u[1].Time.IsZero() || u[2].Problem == "" ||
			!strings.Contains(string(u[3].Main), "News") {
			t.Errorf("want the page, the time, a problem and the new page; got %+v", u[:4])
		}
	})
}

func TestTenantsCannotExhaustOthersStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := New(Config{StreamsMax: 8}), &fakeAPI{}
		defer c.Close()
		expect := func(open bool, as Caller) {
			t.Helper()
			if rejected := len(listen(t, c, as)) > 0; rejected == open {
				t.Errorf("tenant %q: rejected is %v", as.Tenant, rejected)
			}
		}
		for i := range 8 {
			as := api.caller(cell.TenantID(fmt.Sprint(i)), "read")
			expect(true, as)
			expect(false, as)
		}
		expect(false, api.caller("ninth", "read"))
		expect(true, api.caller("", "operate"))
		time.Sleep(2 * streamLife)
		expect(true, api.caller("ninth", "read"))
	})
}
