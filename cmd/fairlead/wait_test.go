package main

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/memnet"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// lineListener is a writer that is called with each line.
type lineListener func(line string)

func (f lineListener) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestWaitReportsProgress(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	id := d.submit("slow")
	ctx, cancel := context.WithTimeout(t.Context(), awaitMax)
	defer cancel()
	reported := make(chan struct{})
	d.work(func(attempt context.Context, _ *worker.Task) (client.Payload, error) {
		worker.Progress(attempt, 0.25, "page 10 of 40")
		select {
		case <-reported:
		case <-ctx.Done():
		}
		return client.Payload{}, nil
	}, "slow")

	a, _, _ := fakeApp("")
	a.Interactive = true
	finish := sync.OnceFunc(func() { close(reported) })
	a.Err = lineListener(func(line string) {
		if strings.HasPrefix(line, id+": 25% page 10 of 40") {
			finish()
		}
	})
	if code := a.Execute(ctx, d.asAcme("job", "wait", id)); code != failure.OK {
		t.Errorf("exit code %d: the job finishes once its progress is printed", code)
	}
}

// Each failed attempt is printed when it happens, with its error. The backoff has full jitter, so
// the next attempt may be delayed, ready or running by then.
func TestWaitReportsFailures(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	id := d.submit("flaky", "--max-attempts", "3")
	ctx, cancel := context.WithTimeout(t.Context(), awaitMax)
	defer cancel()

	a, _, stderr := fakeApp("")
	code := make(chan failure.Code, 1)
	go func() { code <- a.Execute(ctx, d.asAcme("job", "wait", id)) }()
	for n, message := range []string{"no disk\x1b[2J", "still none", "none at all"} {
		if err := d.awaitCalls(ctx, "WaitJob", 2+n); err != nil {
			t.Fatal(err)
		}
		d.failAttempt("flaky", &pb.Failure{Error: message})
	}
	if got := <-code; got != failure.Failed {
		t.Errorf("exit code %d", got)
	}
	for _, want := range []string{
		`attempt 1 of 3 failed: no disk\\x1b\[2J; the next attempt `,
		`attempt 2 of 3 failed: still none; the next attempt `,
		`attempt 3 of 3 failed: none at all; no attempts are left\n`,
	} {
		if !regexp.MustCompile(id + ": " + want).MatchString(stderr.String()) {
			t.Errorf("the output lacks %q: %s", want, stderr)
		}
	}
}

func TestWaitReportsWhenARetryIsDue(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	id := d.submit("flaky")
	d.failAttempt("flaky", &pb.Failure{Error: "busy", RetryAfter: durationpb.New(time.Hour)})
	ctx, cancel := context.WithTimeout(t.Context(), awaitMax)
	defer cancel()

	a, _, _ := fakeApp("")
	var report string
	a.Err = lineListener(func(line string) {
		if strings.Contains(line, "failed: busy") {
			report = line
			cancel()
		}
	})
	a.Execute(ctx, d.asAcme("job", "wait", id))
	if !strings.Contains(report, "the next attempt is due in ") {
		t.Errorf("the failure was reported as %q", report)
	}
}

// A wait continues after the connection to the server was lost.
func TestWaitOutlastsTheServer(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	id := d.submit("slow")
	ctx, cancel := context.WithTimeout(t.Context(), awaitMax)
	defer cancel()

	a, _, stderr := fakeApp("")
	a.Interactive = true
	code := make(chan failure.Code, 1)
	go func() { code <- a.Execute(ctx, d.asAcme("job", "wait", id)) }()
	for n := range 3 {
		if err := d.awaitCalls(ctx, "WaitJob", 2+n); err != nil {
			t.Fatal(err)
		}
		d.CloseClientConnections()
	}
	d.work(echoPayload, "slow")
	if got := <-code; got != failure.OK {
		t.Errorf("exit code %d: %s", got, stderr)
	}
}

// flakyWaits reports that a job is unfinished, cuts off three polls, and then reports its success.
type flakyWaits struct {
	rpc.UnimplementedJobServiceHandler

	beforeCut func()
	calls     atomic.Int32
}

func (s *flakyWaits) WaitJob(context.Context, *pb.WaitJobRequest) (*pb.WaitJobResponse, error) {
	switch s.calls.Add(1) {
	case 1:
		return &pb.WaitJobResponse{}, nil
	case 2, 3, 4:
		s.beforeCut()
		panic(http.ErrAbortHandler)
	default:
		job := &pb.Job{State: pb.JobState_JOB_STATE_SUCCEEDED}
		return &pb.WaitJobResponse{Job: job, Done: true}, nil
	}
}

// A wait reports an outage once, but not a proxy that cuts off long polls. Only the duration of a
// poll tells them apart, so the test needs a simulated clock.
func TestWaitReportsAnOutage(t *testing.T) {
	t.Parallel()
	const address, id = "127.0.0.1:1", "job_ffffffff-0000-7000-8000-000000000000"

	for cutAfter, want := range map[time.Duration]int{0: 1, 2 * time.Second: 0} {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New(time.Millisecond).NewHost().NewProcess()
			defer network.Kill()
			listener, err := network.Listen(t.Context(), "tcp", address)
			if err != nil {
				t.Fatal(err)
			}

			waits := &flakyWaits{beforeCut: func() { time.Sleep(cutAfter) }}
			_, handler := rpc.NewJobServiceHandler(waits)
			server := &http.Server{Handler: handler}
			go func() { _ = server.Serve(listener) }() // a failure shows in the exit code
			defer server.Close()

			a, _, stderr := fakeApp("")
			a.DialContext = network.DialContext
			code := a.Execute(t.Context(), []string{
				"job", "wait", id,
				"--config", os.DevNull, "--addr", "http://" + address, "--token", "flk_acme",
			})
			if code != failure.OK || strings.Count(stderr.String(), "still waiting") != want {
				t.Errorf("with cuts after %v: exit code %d, want 0 and %d reports in: %s",
					cutAfter, code, want, stderr)
			}
		})
	}
}

// A wait for a job that does not run prints the reason once, and so does its timeout.
func TestWaitSaysWhy(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), awaitMax)
	defer cancel()

	const why = "no live worker offers mail.sned"
	a, _, stderr := fakeApp("")
	got := a.Execute(ctx, d.asAcme("job", "wait", d.submit("mail.sned"), "--wait-timeout", "2s"))
	if got != failure.TimedOut || strings.Count(stderr.String(), why) != 1 {
		t.Errorf("exit code %d: %s", got, stderr)
	}

	id, explained := d.submit("mail.sned"), make(chan struct{}, 100)
	a, _, _ = fakeApp("")
	a.ExplainAfter = time.Millisecond
	a.Err = lineListener(func(line string) {
		if strings.Contains(line, why) {
			explained <- struct{}{}
		}
	})
	code := make(chan failure.Code, 1)
	go func() { code <- a.Execute(ctx, d.asAcme("job", "wait", id)) }()
	select {
	case <-explained:
	case <-ctx.Done():
	}
	d.work(echoPayload, "mail.sned")
	if got := <-code; got != failure.OK || len(explained) != 0 {
		t.Errorf("exit code %d, and the reason was repeated %d times", got, len(explained))
	}
}

// A suggested command acts for the same tenant, with the same key, as the command that prints it.
func TestShownCommandsKeepTheTarget(t *testing.T) {
	t.Parallel()
	d := newDevServer(t)
	const tenant = "Müller & Söhne"
	d.run("admin", "tenant", "create", tenant)
	created := d.run("admin", "key", "create", "--tenant", tenant, "--scope", "submit,read")
	secret := regexp.MustCompile(`flk_\S+`).FindString(created)
	keyFile := filepath.Join(t.TempDir(), "my key")
	writeFile(t, keyFile, secret+"\n")
	target := d.asAcme("--tenant", tenant, "--token=", "--token-file", keyFile)
	flags := " --tenant 'Müller & Söhne' --token-file '" + keyFile + "' --addr "
	execute := func(args ...string) (stdout, stderr string) {
		got := runInTerminal(t, "", append(args, target...)...)
		return strings.TrimSpace(got.stdout), got.stderr
	}
	d.work(failPermanently, "broken")
	failed, _ := execute("job", "submit", "broken", "--idempotency-key", "k", "-o", "name")
	waiting, _ := execute("job", "submit", "x", "-o", "name")

	for _, tt := range []struct{ args, want string }{
		{"job submit x", "fairlead job wait "},
		{"job wait " + failed, "fairlead job retry " + failed},
		{"job wait " + failed + " " + failed, "fairlead job retry JOB..."},
		{"job wait " + waiting + " --wait-timeout 1s", "fairlead job wait " + waiting},
		{"job submit broken --idempotency-key k --payload 1", "fairlead job get " + failed},
		{"job get ffffffff", "fairlead job list"},
		{"job retry " + failed, "fairlead job wait " + failed},
	} {
		_, stderr := execute(strings.Fields(tt.args)...)
		_, line, found := strings.Cut(stderr, tt.want)
		line, _, _ = strings.Cut(line, "\n")
		if !found || !strings.Contains(line, flags+d.URL) {
			t.Errorf("%s: no %q with%s%s: %s", tt.args, tt.want, flags, d.URL, stderr)
		}
	}
}
