package sdk

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// TestCommandWaits runs a program and a service that wait for a wake-up, and then return the
// wait's record.
func TestCommandWaits(t *testing.T) {
	harness.NeedCluster(t)
	harness.NeedSignals(t)
	t.Parallel()
	const approval = `{"name":"approval","timeout":"3600s"}`
	const program = `printenv FAIRLEAD_LAST_WAIT || { cat >"$FAIRLEAD_WAIT_FILE"; exit 99; }`
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if last := req.Header.Get("Fairlead-Last-Wait"); last != "" {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, last)
			return
		}
		w.Header().Set("Fairlead-Wait", approval)
		w.WriteHeader(http.StatusAccepted)
	}))
	defer service.Close()

	r := newRig(t, "")
	for operation, flags := range map[string][]string{
		"service": {"--http", service.URL, "--allow-plain-http", "--allow-private-address"},
		"program": {"--exec", program},
	} {
		cmd := command(t, harness.Binary(t), "worker", "--operation", operation)
		cmd.Args = append(cmd.Args, flags...)
		cmd.Env = []string{"FAIRLEAD_ADDR=" + r.server.Addr(), "FAIRLEAD_TOKEN=" + r.key("worker")}
		harness.Start(t, operation, cmd)

		id := r.submitDirectly(job{Operation: operation, JSON: approval, Attempts: 1})
		r.waitsAfter(id, 1)
		r.wake(id)

		var record fairleadv1.WaitRecord
		result := r.reaches(id, "succeeded").GetResult().GetJson()
		must(t, protojson.Unmarshal([]byte(result), &record))
		equal(t, "the result", record.GetResult(), fairleadv1.WaitResult_WAIT_RESULT_WOKEN)
	}
}
