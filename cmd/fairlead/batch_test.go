package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// Lines are sent when the input pauses, without waiting for its end or for a full batch.
func TestBatchFromAPipe(t *testing.T) {
	d := useDevServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), awaitMax)
	defer cancel()
	a, out, talk := fakeApp("")
	from, to := io.Pipe()
	a.In = from
	code := make(chan failure.Code, 1)
	go func() {
		code <- a.execute(ctx, []string{"job", "submit", "ok", "--batch-file", "-", "-o", "name"})
	}()
	for n := range 3 {
		if _, err := fmt.Fprintf(to, "{\"priority\": %d}\n{}\n", n); err != nil {
			t.Fatal(err)
		}
		if err := d.awaitCalls(ctx, "SubmitBatch", n+1); err != nil {
			t.Fatal(err)
		}
	}
	if err := to.Close(); err != nil {
		t.Fatal(err)
	}
	got := <-code
	if got != failure.OK || strings.Count(out.String(), "job_") != 6 ||
		d.count("SubmitBatch") != 3 {
		t.Errorf("exit code %d after %d calls: %s %s", got, d.count("SubmitBatch"), out, talk)
	}
}

// Temporary errors from a proxy neither lose nor duplicate jobs.
func TestBatchOutlastsAProxy(t *testing.T) {
	d := useDevServer(t)
	var calls atomic.Int64
	proxy := newH2CServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch calls.Add(1) % 4 {
		case 0:
			d.Config.Handler.ServeHTTP(w, r)
		case 1:
			d.Config.Handler.ServeHTTP(httptest.NewRecorder(), r) // the answer is lost
			w.WriteHeader(http.StatusGatewayTimeout)
		case 2:
			w.WriteHeader(http.StatusNotFound)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(proxy.Close)
	t.Setenv("FAIRLEAD_ADDR", proxy.URL)
	a, out, talk := fakeApp(strings.Repeat("{}\n", 1200))
	code := a.execute(t.Context(),
		[]string{"job", "submit", "ok", "--batch-file", "-", "-o", "name"})
	stored := strings.Count(d.run("acme", "job", "list", "-o", "name"), "job_")
	if code != failure.OK || strings.Count(out.String(), "job_") != 1200 || stored != 1200 {
		t.Errorf("exit code %d, %d jobs: %s", code, stored, talk)
	}
}

// Submitting a file reports the number of jobs and the reason for any wait.
func TestBatchReportsProgress(t *testing.T) {
	d := useDevServer(t)
	d.run("admin", "tenant", "update", "acme", "--backlog-jobs-max", "2")
	if err := os.WriteFile("jobs.jsonl", []byte("{}\n\n{}\n{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, _, talk := fakeApp("")
	now := time.Now()
	a.Now = func() time.Time { // every progress update is due
		now = now.Add(cli.ProgressLogInterval)
		return now
	}
	a.execute(t.Context(),
		[]string{"job", "submit", "ok", "--batch-file", "jobs.jsonl", "--request-timeout", "4s"})
	const want = `2 of 3 jobs accepted, 0 lines rejected; line 4 is waiting and will be resent in ` +
		`\S+: backlog_jobs_max`
	if !regexp.MustCompile(want).MatchString(talk.String()) {
		t.Errorf("%q is not in %s", want, talk)
	}
}

// The reason for a long pause is printed even if the last update was recent.
func TestProgressBeforeAPause(t *testing.T) {
	for pause, shown := range map[time.Duration]bool{
		0: false, time.Second: false, cli.ProgressLogInterval: true,
	} {
		a, _, talk := fakeApp("")
		now := time.Now()
		a.Now = func() time.Time { return now }
		p := a.NewProgress()
		now = now.Add(cli.ProgressLogInterval)
		p.Updatef("first")
		now = now.Add(cli.ProgressLogInterval / 5)
		p.UpdateBeforef(pause, "second")
		if strings.Contains(talk.String(), "second") != shown {
			t.Errorf("before a pause of %v: %s", pause, talk)
		}
	}
}

// A user who pipes a payload without passing "-" is told that it was not read.
func TestMissingPayloadIsReported(t *testing.T) {
	useDevServer(t)
	for _, tt := range []struct {
		args []string
		told bool
	}{{[]string{"job", "submit", "x"}, true}, {[]string{"job", "submit", "x", "-"}, false}} {
		a, _, talk := fakeApp(`{"a": 1}`)
		a.Interactive = true
		code := a.execute(t.Context(), tt.args)
		if code != 0 || strings.Contains(talk.String(), "has no payload") != tt.told {
			t.Errorf("%q: exit code %d: %s", tt.args, code, talk)
		}
	}
}
