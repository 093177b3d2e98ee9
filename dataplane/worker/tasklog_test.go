package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestLogKeepsItsEnd(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.IntRange(0, 40).Draw(t, "most")
		l, all := new(taskLog).begin(most, nil, nil), ""
		piece := rapid.OneOf(rapid.String(), rapid.Just("\xff"))
		for _, p := range rapid.SliceOf(piece).Draw(t, "writes") {
			_, _ = io.WriteString(l, p)
			all += p
		}
		got := l.take(true)
		if len(got.Text) > most || !utf8.ValidString(got.Text) {
			t.Fatalf("%q is too long or invalid", got.Text)
		}
		if utf8.ValidString(all) && (!strings.HasSuffix(all, got.Text) ||
			len(got.Text) < min(len(all), most-utf8.UTFMax+1) ||
			got.Text != "" && got.Truncated != (len(all) > most)) {
			t.Fatalf("%+v is not the end of %q", got, all)
		}
	})
}

func TestWhichOutcomesHaveALog(t *testing.T) {
	for name, c := range map[string]struct {
		end    func(context.Context, *Task) error
		labels map[string]string
		kept   bool
	}{
		"success": {end: func(context.Context, *Task) error { return nil }},
		"snooze":  {end: func(context.Context, *Task) error { return Snooze(time.Second) }},
		"submitted": {
			func(context.Context, *Task) error { return nil },
			map[string]string{labelKeepLog: "true"},
			true,
		},
		"asked": {
			func(_ context.Context, task *Task) error { task.KeepLog(); return nil }, nil, true,
		},
		"failure": {func(context.Context, *Task) error { return errors.New("no") }, nil, true},
		"panic":   {func(context.Context, *Task) error { panic("no") }, nil, true},
		"timeout": {
			func(ctx context.Context, _ *Task) error { <-ctx.Done(); return ctx.Err() }, nil, true,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			reg := NewRegistry()
			_ = reg.Add("op", func(ctx context.Context, task *Task) (client.Payload, error) {
				Logger(ctx).Debug("connecting", "host", "db-1")
				return client.Payload{}, c.end(ctx, task)
			})
			out := Execute(t.Context(), reg, &Task{
				Operation: "op", Labels: c.labels, ExecutionTimeout: time.Minute,
			})
			if strings.HasSuffix(out.Log.Text, "msg=connecting host=db-1\n") != c.kept ||
				out.TimedOut != (name == "timeout") {
				t.Errorf("%s: %+v", name, out)
			}
		})
	}
}

// logCell adds logs to a fakeCell. It records every log, including those that it rejects.
type logCell struct {
	*fakeCell

	bytesMax int32
	guard    sync.Mutex
	extended []string
	last     *fairleadv1.Outcome
}

func (c *logCell) Lease(
	ctx context.Context, req *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	resp, err := c.fakeCell.Lease(ctx, req)
	for _, l := range resp.GetLeases() {
		l.LogBytesMax = c.bytesMax
	}
	return resp, err
}

func (c *logCell) Report(
	ctx context.Context, req *fairleadv1.ReportRequest,
) (*fairleadv1.ReportResponse, error) {
	c.guard.Lock()
	for _, x := range req.GetExtensions() {
		if x.GetLog() != "" {
			c.extended = append(c.extended, x.GetLog())
		}
	}
	for _, o := range req.GetOutcomes() {
		c.last = o
	}
	c.guard.Unlock()
	return c.fakeCell.Report(ctx, req)
}

func TestHungHandlerDeliversItsLog(t *testing.T) {
	for _, bytesMax := range []int32{LogBytesDefault, 0} {
		synctest.Test(t, func(t *testing.T) {
			c := &logCell{fakeCell: newFakeCell(), bytesMax: bytesMax}
			c.add(1, func(_ int, l *fairleadv1.JobLease) {
				l.ExecutionTimeout = durationpb.New(40 * time.Second)
			})
			free := make(chan struct{})
			r := start(t, c, Config{Slots: 4},
				func(_ context.Context, task *Task) (client.Payload, error) {
					fmt.Fprint(task.LogWriter(), "locking")
					<-free
					return client.Payload{}, nil
				})
			time.Sleep(2 * time.Minute)
			c.guard.Lock()
			outcome := c.last // a release follows once the handler returns
			c.guard.Unlock()
			close(free)
			synctest.Wait()
			mustStop(t, r)
			log, timedOut := outcome.GetLog(), outcome.GetFailure().GetTimedOut()
			if bytesMax == 0 {
				if log != "" || !timedOut || len(c.extended) > 0 {
					t.Errorf("a cell that keeps no logs is sent %v and %q", outcome, c.extended)
				}
				return
			}
			// The log is sent once because it changed, and once more in case the leader has
			// changed.
			if fmt.Sprint(c.extended) != "[locking locking]" || !timedOut ||
				!strings.HasPrefix(log, "locking\nThe handler is stuck at") ||
				!strings.Contains(log, "tasklog_test.go") {
				t.Errorf("the extensions had %q, and the outcome is %v", c.extended, outcome)
			}
		})
	}
}

func TestCancelledHandlerDeliversItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &logCell{fakeCell: newFakeCell(), bytesMax: LogBytesDefault}
		c.add(1, nil)
		r := start(t, c, Config{Slots: 1},
			func(ctx context.Context, task *Task) (client.Payload, error) {
				<-ctx.Done()
				fmt.Fprint(task.LogWriter(), "rolled back")
				return client.Payload{}, nil
			})
		time.Sleep(time.Second)
		c.cancel("job-0000")
		time.Sleep(time.Minute)
		mustStop(t, r)
		if c.last.GetLog() != "rolled back" {
			t.Errorf("the outcome is %v", c.last)
		}
	})
}

func TestHTTPLogsAFailedResponse(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no such invoice"+strings.Repeat(".", 1<<20), http.StatusInternalServerError)
	}))
	defer s.Close()
	got := post(t,
		HTTPConfig{URL: s.URL + "/secret", AllowPlain: true, AllowPrivate: true}, postTask())
	status, body, _ := strings.Cut(got.Log.Text, "\n")
	if !strings.Contains(status, "500 Internal Server Error after") ||
		strings.Contains(status, "secret") ||
		!strings.HasPrefix(body, "no such invoice") || strings.Contains(got.Error, "invoice") {
		t.Errorf("the log is %.200q, and the error %q", got.Log.Text, got.Error)
	}
}
