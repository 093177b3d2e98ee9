package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestFailuresKeepTheirCauses(t *testing.T) {
	for name, c := range map[string]struct {
		handler     func() error
		last, final bool
	}{
		"retried":      {func() error { return io.EOF }, false, false},
		"last attempt": {func() error { return io.EOF }, true, true},
		"throttled":    {func() error { return RetryAfter(io.EOF, time.Second) }, true, false},
		"panic":        {func() error { panic(io.EOF) }, false, false},
		"joined fatal": {
			func() error { return errors.Join(io.ErrNoProgress, Fatal(io.EOF)) }, false, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			var got Failure
			var logged error
			watch := func(_ []string, a slog.Attr) slog.Attr {
				if err, ok := a.Value.Any().(error); ok {
					logged = err
				}
				return a
			}
			s := newSession(Config{
				Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{
					ReplaceAttr: watch,
				})),
				OnFailure: func(_ context.Context, f Failure) {
					got = f
					panic("a broken hook")
				},
			}.withDefaults(), nil, nil)
			lease := &fairleadv1.JobLease{AttemptsMax: 2}
			if c.last {
				lease.AttemptsFailed = 1
			}
			task, out := taskOf(lease), Outcome{}
			task.checkpoints, task.log = &checkpoints{}, &taskLog{}
			execute(t.Context(), func(context.Context, *Task) (client.Payload, error) {
				return client.Payload{}, c.handler()
			}, task, &out)
			s.notifyFailure(t.Context(), task, &out)
			a := &attempt{lease: lease, report: reportOf(lease, out)}
			result := &fairleadv1.OutcomeResult{}
			a.report.cause = task.err
			if c.final {
				result.State = fairleadv1.JobState_JOB_STATE_FAILED
			}
			s.answerHooksLocked(t.Context(), []*attempt{a}, []*fairleadv1.OutcomeResult{result})
			s.hooks.Wait()
			if !errors.Is(got.Err, io.EOF) || got.Final != c.final || task.LastAttempt != c.last {
				t.Errorf("the hook got %+v", got)
			}
			s.logOutcome(note{a, result})
			if !errors.Is(logged, io.EOF) ||
				strings.Contains(log.String(), "level=ERROR") != c.final {
				t.Errorf("the log has %s", &log)
			}
		})
	}
}

func TestTooManyHandlersDoNotPanic(t *testing.T) {
	reg := NewRegistry()
	for i := range OperationsMax + 1 {
		Handle(reg, fmt.Sprint("op-", i), func(context.Context, *Job[int]) error { return nil })
	}
	if _, err := New(Config{}, reg); err == nil || !strings.Contains(err.Error(), "limit of 2000") {
		t.Errorf("New returns %v", err)
	}
}

func TestConfigFromEnv(t *testing.T) {
	t.Setenv("FAIRLEAD_TOKEN", "flk_key")
	for name, value := range map[string]string{
		"SLOTS": "7", "PREFETCH": "0", "DRAIN_TIMEOUT": "0s", "LEASE": "1m", "CLASS": "batch",
		"LABEL": "a=b, c=d",
	} {
		t.Setenv(variablePrefix+name, value)
	}
	cfg, err := ConfigFromEnv()
	cfg = cfg.withDefaults()
	got := fmt.Sprintf("%v %v %v %v %v %v", cfg.Slots, cfg.Prefetch, cfg.DrainTimeout,
		cfg.LeaseDuration, cfg.Classes, cfg.Labels)
	if err != nil || got != "7 0 0s 1m0s [batch] [a=b c=d]" {
		t.Errorf("got %s, %v", got, err)
	}
	t.Setenv("FAIRLEAD_WORKER_SLOTS", "many")
	if _, err := ConfigFromEnv(); err == nil || !strings.Contains(err.Error(), "WORKER_SLOTS") {
		t.Errorf("the error is %v", err)
	}
}
