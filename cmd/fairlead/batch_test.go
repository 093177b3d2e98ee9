package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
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
	t.Parallel()
	d := newDevServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), awaitMax)
	defer cancel()
	a, out, stderr := fakeApp("")
	from, to := io.Pipe()
	a.In = from
	code := make(chan failure.Code, 1)
	go func() {
		code <- a.Execute(ctx, d.asAcme("job", "submit", "ok", "--batch-file", "-", "-o", "name"))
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
		t.Errorf("exit code %d after %d calls: %s %s", got, d.count("SubmitBatch"), out, stderr)
	}
}

// Temporary errors from a proxy neither lose nor duplicate jobs.
func TestBatchOutlastsAProxy(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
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
	a, out, stderr := fakeApp(strings.Repeat("{}\n", 1200))
	code := a.Execute(t.Context(),
		d.asAcme("job", "submit", "ok", "--batch-file", "-", "-o", "name", "--addr", proxy.URL))
	stored := strings.Count(d.run("acme", "job", "list", "-o", "name"), "job_")
	if code != failure.OK || strings.Count(out.String(), "job_") != 1200 || stored != 1200 {
		t.Errorf("exit code %d, %d jobs: %s", code, stored, stderr)
	}
}

// Submitting a file reports the number of jobs and the reason for any wait.
func TestBatchReportsProgress(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	d.run("admin", "tenant", "update", "acme", "--backlog-jobs-max", "2")
	file := filepath.Join(t.TempDir(), "jobs.jsonl")
	writeFile(t, file, "{}\n\n{}\n{}")
	a, _, stderr := fakeApp("")
	a.Now = fastClock()
	a.Execute(t.Context(),
		d.asAcme("job", "submit", "ok", "--batch-file", file, "--request-timeout", "4s"))
	const want = `2 of 3 jobs accepted, 0 lines rejected; line 4 is waiting and will be resent in ` +
		`\S+: backlog_jobs_max`
	if !regexp.MustCompile(want).MatchString(stderr.String()) {
		t.Errorf("%q is not in %s", want, stderr)
	}
}

// The reason for a long pause is printed even if the last update was recent.
func TestProgressBeforeAPause(t *testing.T) {
	for pause, shown := range map[time.Duration]bool{
		0: false, time.Second: false, cli.ProgressLogInterval: true,
	} {
		a, _, stderr := fakeApp("")
		now := time.Now()
		a.Now = func() time.Time { return now }
		p := a.NewProgress()
		now = now.Add(cli.ProgressLogInterval)
		p.Updatef("first")
		now = now.Add(cli.ProgressLogInterval / 5)
		p.UpdateBeforef(pause, "second")
		if strings.Contains(stderr.String(), "second") != shown {
			t.Errorf("before a pause of %v: %s", pause, stderr)
		}
	}
}

// A user who pipes a payload without passing "-" is told that it was not read.
func TestMissingPayloadIsReported(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	const input, note = `{"a": 1}`, "has no payload"
	runInTerminal(t, input, d.asAcme("job", "submit", "x")...).want(failure.OK, note)
	runInTerminal(t, input, d.asAcme("job", "submit", "x", "-")...).want(failure.OK).wantNo(note)
}

func TestRepeatedErrorOfABulkFileIsPrintedOnce(t *testing.T) {
	inEmptyDir(t)
	const typo, valid = `{"prioriti": 1}` + "\n", "{}\n"
	writeFile(t, "jobs.jsonl", strings.Repeat(typo, 150)+strings.Repeat(valid+typo, 101)+"1,a\n10;b")

	a, _, stderr := fakeApp("")
	code := a.Execute(t.Context(), strings.Fields("job submit x --batch-file jobs.jsonl --dry-run"))
	for _, want := range []string{
		"prioriti", "251 lines have the error of line 1: 1-150, 152, 154, ", ", 348 and 2 more.\n",
		"not valid JSON", "253 of 354 lines were rejected",
	} {
		if code != failure.Usage || strings.Count(stderr.String(), want) != 1 {
			t.Errorf("want %q once, got exit code %d:\n%s", want, code, stderr)
		}
	}
}

// The results omit the lines that cannot be parsed, so a script finds them only in the messages.
func TestScriptGetsAnErrorForEachLineOfABulkFile(t *testing.T) {
	inEmptyDir(t)
	writeFile(t, "jobs.jsonl", "{}\nx\n{}\nx\n")

	a, _, stderr := fakeApp("")
	a.Execute(t.Context(), strings.Fields("job submit x --batch-file jobs.jsonl --dry-run -o json"))
	for _, want := range []string{"line 2: not valid JSON", "line 4: not valid JSON"} {
		if !strings.Contains(stderr.String(), want) {
			t.Errorf("want %q, got:\n%s", want, stderr)
		}
	}
}
