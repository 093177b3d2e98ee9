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

const (
	parentJob = "job_0190a1b2-0000-7000-8000-000000000001"
	otherJob  = "job_0190a1b2-0000-7000-8000-000000000002"
)

// dryRunInJob returns what job submit would send from a job's handler. The input is in the file
// jobs.jsonl, and on standard input.
func dryRunInJob(t *testing.T, job, flags, input string) string {
	t.Helper()
	t.Setenv("FAIRLEAD_JOB_ID", job)
	writeFile(t, "jobs.jsonl", input)
	a, out, stderr := fakeApp(input)
	code := a.Execute(t.Context(), strings.Fields("job submit x --dry-run "+flags))
	if code != failure.OK {
		t.Fatalf("%s: exit code %d: %s", flags, code, stderr)
	}
	return out.String()
}

func TestBulkFileInAJobRepeatsOnlyItsOwnKeys(t *testing.T) {
	inEmptyDir(t)
	const (
		file, pipe = "--batch-file jobs.jsonl", "--batch-file -"
		parent     = " --batch b --batch-parent "
		a, b       = "{}\n", `{"priority": 1}` + "\n"
	)
	pattern := regexp.MustCompile(`"idempotencyKey":"[^"]+"`)
	type run struct{ job, flags, input string }
	for name, c := range map[string]struct {
		first, second run
		shared        int
	}{
		"no job":         {run{"", file, a}, run{"", file, a}, 0},
		"an invalid job": {run{"7", file, a}, run{"7", file, a}, 0},
		"a retried file": {run{parentJob, file, a + a}, run{parentJob, file, a + a}, 2},
		"a retried pipe": {run{parentJob, pipe, a + a}, run{parentJob, pipe, a + a}, 2},
		"a cut pipe":     {run{parentJob, pipe, a}, run{parentJob, pipe, a + b}, 1},
		"another job":    {run{parentJob, file, a}, run{otherJob, file, a}, 0},
		"another file":   {run{parentJob, file, a + a}, run{parentJob, file, a + b}, 0},
		"another pipe":   {run{parentJob, pipe, a + b}, run{parentJob, pipe, b + b}, 0},
		"file and pipe":  {run{parentJob, file, a}, run{parentJob, pipe, a + b}, 0},
		"other flags":    {run{parentJob, pipe, a}, run{parentJob, pipe + " --delay 1h", a}, 0},
		"another lease": {
			run{"", pipe + parent + parentJob + ":1", a},
			run{"", pipe + parent + parentJob + ":2", a},
			1,
		},
	} {
		keys := map[string]bool{}
		shared := 0
		for _, r := range []run{c.first, c.second} {
			sent := dryRunInJob(t, r.job, r.flags, r.input)
			for _, key := range pattern.FindAllString(sent, -1) {
				if keys[key] {
					shared++
				}
				keys[key] = true
			}
		}
		if shared != c.shared || len(keys) == 0 {
			t.Errorf("%s: the runs share %d of %v, want %d", name, shared, keys, c.shared)
		}
	}
}

func TestSubmissionInAJobNamesItsParent(t *testing.T) {
	inEmptyDir(t)
	for flags, want := range map[string]bool{
		"": false, "--idempotency-key k": true, "--batch-file -": true,
		"--batch-file jobs.jsonl --idempotency-key k": true,
	} {
		sent := dryRunInJob(t, parentJob, flags, "{}")
		if strings.Contains(sent, parentJob) != want {
			t.Errorf("%q sent %s", flags, sent)
		}
		if sent := dryRunInJob(t, "7", flags, "{}"); strings.Contains(sent, "parentJobId") {
			t.Errorf("%q sent an invalid parent: %s", flags, sent)
		}
	}
}

func TestZeroInABulkFileMeansWhatItSays(t *testing.T) {
	inEmptyDir(t)
	for _, c := range []struct{ flag, line, replaced string }{
		{"--priority 5", `{"priority": 0}`, "priority"},
		{"--cost 5", `{"cost": 0}`, "cost"},
		{"--preemptible", `{"preemptible": false}`, "preemptible"},
		{"--keep-log", `{"keep_log": false}`, "keepLog"},
		{"--at-most-once", `{"retry": {"atMostOnce": false}}`, "atMostOnce"},
		{"--after-batch b --run-on-failure", `{"after": {"runOnFailure": false}}`, "runOnFailure"},
		{"--attempt-timeout 1.5s", `{"executionTimeout": "10s"}`, ".500s"},
	} {
		sent := dryRunInJob(t, "", "--batch-file - "+c.flag, c.line+"\n{}")
		if own, other, _ := strings.Cut(sent, "\n"); strings.Contains(own, c.replaced) ||
			!strings.Contains(other, c.replaced) {
			t.Errorf("%s with %s sent:\n%s", c.line, c.flag, sent)
		}
	}

	for _, line := range []string{
		`{"retry": {"attempts_max": 0}}`, `{"retry": {"delayMax": "0s"}}`, `{"retention": "0s"}`,
		`{"executionTimeout": "0s"}`, `{"deadlineAfter": "0s"}`,
	} {
		writeFile(t, "jobs.jsonl", line)
		runCommand(t, "job", "submit", "x", "--dry-run", "--batch-file", "jobs.jsonl").
			want(failure.Usage, "line 1: ", " is 0")
	}

	writeFile(t, "jobs.jsonl", `{"retention": "0s", "cost": -1}`)
	runCommand(t, "job", "submit", "x", "--dry-run", "--batch-file", "jobs.jsonl").
		want(failure.Usage, "leave it out; cost is -1")
}
