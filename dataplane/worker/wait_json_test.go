//go:build unix

package worker

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const pagesWait = `{"name":"pages","batch_ids":["import"],"timeout":"3600s"}`

// runWaiting runs a program or a service that stores a checkpoint, and then asks for the wait.
// Without wantsWait, it claims to have succeeded.
var runWaiting = map[string]func(t *testing.T, wait string, wantsWait bool) Outcome{
	"program": func(t *testing.T, wait string, wantsWait bool) Outcome {
		line := `printf 7 >"$FAIRLEAD_CHECKPOINT_FILE"; cat >"$FAIRLEAD_WAIT_FILE"`
		if wantsWait {
			line += "; exit 99"
		}
		return runShell(t.Context(), t, line, execTask(client.Bytes("", []byte(wait))))
	},
	"service": func(t *testing.T, wait string, wantsWait bool) Outcome {
		respond := func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(headerCheckpoint, "7")
			w.Header().Set(headerWait, wait)
			if wantsWait {
				w.WriteHeader(http.StatusAccepted)
			}
		}
		service := httptest.NewServer(http.HandlerFunc(respond))
		defer service.Close()

		h, err := HTTP(HTTPConfig{URL: service.URL, AllowPlain: true, AllowPrivate: true})
		reg := NewRegistry()
		if err != nil || reg.Add("op", h) != nil {
			t.Fatal(err)
		}
		return Execute(t.Context(), reg, execTask(client.Payload{}))
	},
}

func TestWaitAsJSON(t *testing.T) {
	for kind, run := range runWaiting {
		t.Run(kind, func(t *testing.T) {
			out := run(t, pagesWait, true)
			if out.Verdict != VerdictWait || out.Wait.GetTimeout().AsDuration() != time.Hour ||
				len(out.Wait.GetBatchIds()) != 1 || string(out.Checkpoint.Body()) != "7" {
				t.Errorf("a valid wait: %+v", out)
			}

			out = run(t, pagesWait, false)
			if !out.Fatal || !strings.Contains(out.Error, "to wait") {
				t.Errorf("a wait with a success: %+v", out)
			}

			for wait, cause := range map[string]string{
				``:                                "write JSON such as",
				`{"name":"a","batches":["b"]}`:    `"batches"`,
				`{"name":"a","timeout":"1h"}`:     `"1h"`,
				`{"name":"a","timeout":"0s"}`:     "wait.timeout",
				`{"name":"two words"}`:            "wait.name",
				`{"name":"a","job_ids":["7"]}`:    "wait.job_ids",
				`{"name":"a","batch_ids":["a/"]}`: "wait.batch_ids",
				`{"name":"a","jobIds":[]}`:        "are empty",
			} {
				if out := run(t, wait, true); !out.Fatal || !strings.Contains(out.Error, cause) {
					t.Errorf("%s: got %+v, want a fatal error with %q", wait, out, cause)
				}
			}
		})
	}
}

func TestProgramGetsItsLastWait(t *testing.T) {
	t.Setenv(envLastWait, "that of the worker's own job")
	task := execTask(client.Payload{})
	const line = `printf %s "$FAIRLEAD_LAST_WAIT"`
	if out := runShell(t.Context(), t, line, task); !out.Result.IsZero() {
		t.Errorf("without a wait: %s", out.Result.Body())
	}

	task.Waits = []*pb.WaitRecord{
		{Name: "first"}, {Name: "pages", Result: pb.WaitResult_WAIT_RESULT_FINISHED, Succeeded: 2},
	}
	const want = `{"name":"pages","jobIds":[],"batchIds":[],"result":"WAIT_RESULT_FINISHED",` +
		`"succeeded":"2","failed":"0","unfinished":"0"}`
	if got := string(runShell(t.Context(), t, line, task).Result.Body()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
