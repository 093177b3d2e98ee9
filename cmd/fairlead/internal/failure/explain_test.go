package failure_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// wire is an error as a server sent it.
func wire(code connect.Code) error {
	return connect.NewWireError(code, errors.New("said the server"))
}

func rejected(code connect.Code, r *fairleadv1.Rejection) error { return rejection.New(code, r) }

func call(err error) error {
	return &failure.Call{
		Doing: "submit the job", Addr: "http://127.0.0.1:7700", Identity: "acme", Err: err,
	}
}

func TestExplain(t *testing.T) {
	limit := &fairleadv1.Rejection{
		Reason: "BACKLOG_JOBS_MAX", Message: "the backlog is full", Limit: "backlog_jobs_max",
		Scope: "cell", Value: 2, Bound: 1, RetryAfter: durationpb.New(1500 * time.Millisecond),
	}
	for name, tc := range map[string]struct {
		err  error
		code failure.Code
		want []string
	}{
		"usage": {
			failure.Usagef("do this", "--x is bad"), failure.Usage,
			[]string{"--x is bad", "do this"},
		},
		"wrapped problem": {
			fmt.Errorf("at: %w", failure.Usagef("do this", "--x is bad")), failure.Usage,
			[]string{"--x is bad"},
		},
		"configuration": {
			&setting.FaultsError{
				Faults: []setting.Fault{{Key: "addr", Problem: "is bad", Remedy: "fix it"}},
			},
			failure.Usage,
			[]string{"addr is bad", "fix it"},
		},
		"configurations": {
			&setting.FaultsError{Faults: make([]setting.Fault, 2)}, failure.Usage,
			[]string{"configuration"},
		},
		"field": {
			&cell.FieldError{Field: "--cost", Problem: "is -1", Remedy: "give more"}, failure.Usage,
			[]string{"--cost is -1", "give more"},
		},
		"fields": {
			errors.Join(&cell.FieldError{Field: "a", Problem: "x"}, nil, &cell.FieldError{
				Field: "b", Problem: "y",
			}),
			failure.Usage,
			[]string{"2 errors", "a x", "b y"},
		},
		"signal": {failure.ErrInterrupted, failure.Interrupted, nil},
		"cancelled": {
			call(connect.NewError(connect.CodeCanceled, context.Canceled)),
			failure.Interrupted, nil,
		},
		"timed out": {context.DeadlineExceeded, failure.TimedOut, nil},
		"something else": {
			errors.New("disk on fire"), failure.Failed, []string{"disk on fire"},
		},
		"refused connection": {
			call(connect.NewError(connect.CodeUnavailable, errors.New("connection refused"))),
			failure.Unreachable,
			[]string{"cannot reach http://127.0.0.1:7700", "connection refused", "is running"},
		},
		"a proxy's answer": {
			call(connect.NewError(connect.CodeUnavailable, &client.ForeignError{
				Status: 404, Sender: "nginx",
			})),
			failure.Unreachable,
			[]string{
				"cannot reach Fairlead at http://127.0.0.1:7700", "404 Not Found from nginx",
				"check the address",
			},
		},
		"no answer": {
			call(connect.NewError(connect.CodeDeadlineExceeded, context.DeadlineExceeded)),
			failure.Unreachable,
			[]string{"timed out waiting for a response"},
		},
		"no leader": {
			call(rejected(connect.CodeUnavailable, &fairleadv1.Rejection{
				Reason: rejection.ReasonNotApplied, Message: "no leader",
			})),
			failure.Unreachable,
			[]string{"no leader", "nothing was changed"},
		},
		"unknown outcome": {
			call(rejected(connect.CodeUnavailable, &fairleadv1.Rejection{
				Reason: rejection.ReasonOutcomeUnknown, Message: "gone",
			})),
			failure.Unreachable,
			[]string{"gone"},
		},
		"unavailable": {
			call(wire(connect.CodeUnavailable)), failure.Unreachable, []string{"said the server"},
		},
		"shed": {
			call(rejected(connect.CodeUnavailable, limit)), failure.Refused,
			[]string{"the backlog is full", "try again in 1.5s"},
		},
		"limit": {
			call(rejected(connect.CodeResourceExhausted, limit)), failure.Refused,
			[]string{"could not submit the job", "the backlog is full", "try again in 1.5s"},
		},
		"conflict": {
			call(rejected(connect.CodeAlreadyExists, &fairleadv1.Rejection{
				Message: "other job", ExistingJobId: "job_1",
			})),
			failure.Refused,
			[]string{"other job", "fairlead job get job_1"},
		},
		"wrong state": {
			call(wire(connect.CodeFailedPrecondition)), failure.Refused,
			[]string{"said the server"},
		},
		"aborted": {call(wire(connect.CodeAborted)), failure.Refused, nil},
		"bad reservation": {
			call(rejected(connect.CodeInvalidArgument, &fairleadv1.Rejection{
				Message: "bad", Field: "reservation_batch",
			})),
			failure.Usage,
			[]string{"change --reservation"},
		},
		"bad credit": {
			call(rejected(connect.CodeInvalidArgument, &fairleadv1.Rejection{
				Message: "bad", Field: "credit.max",
			})),
			failure.Usage,
			[]string{"change --credit"},
		},
		"bad key": {
			call(rejected(connect.CodeInvalidArgument, &fairleadv1.Rejection{
				Message: "bad", Field: "job.concurrency_keys[1].key",
			})),
			failure.Usage,
			[]string{"change --concurrency-key"},
		},
		"bad resource": {
			call(rejected(connect.CodeInvalidArgument, &fairleadv1.Rejection{
				Message: "bad", Field: "job.resources.tokens",
			})),
			failure.Usage,
			[]string{"change --resource"},
		},
		"bad field": {
			call(rejected(connect.CodeInvalidArgument, &fairleadv1.Rejection{
				Message: "bad", Field: "job.retry.attempts_max",
			})),
			failure.Usage,
			[]string{"change --max-attempts"},
		},
		"no cell": {
			call(rejected(connect.CodeInvalidArgument, &fairleadv1.Rejection{
				Message: "bad", Field: "Fairlead-Cell",
			})),
			failure.Usage,
			[]string{"select a cell with --cell"},
		},
		"saved but not propagated": {
			call(rejected(connect.CodeUnavailable, &fairleadv1.Rejection{
				Message: "saved", Reason: "CELL_BEHIND",
			})),
			failure.Unreachable,
			[]string{"could not confirm", "no need to repeat the command"},
		},
		"bad argument": {call(wire(connect.CodeInvalidArgument)), failure.Usage, nil},
		"out of range": {call(wire(connect.CodeOutOfRange)), failure.Usage, nil},
		"not found": {
			call(wire(connect.CodeNotFound)), failure.NotFound,
			[]string{"could not submit the job"},
		},
		"no key": {
			&failure.Call{Doing: "x", Err: wire(connect.CodeUnauthenticated)}, failure.Denied,
			[]string{"--token"},
		},
		"invalid API key": {
			call(wire(connect.CodeUnauthenticated)), failure.Denied, []string{"acme is not valid"},
		},
		"no scope": {
			call(wire(connect.CodePermissionDenied)), failure.Denied,
			[]string{"the command used acme"},
		},
		"no scope without key": {
			&failure.Call{Doing: "x", Err: wire(connect.CodePermissionDenied)}, failure.Denied,
			[]string{"pass an API key"},
		},
		"unknown call": {
			call(wire(connect.CodeUnimplemented)), failure.Failed,
			[]string{"does not support this call"},
		},
		"internal": {
			call(wire(connect.CodeInternal)), failure.Failed, []string{"server's log"},
		},
		"data loss": {call(wire(connect.CodeDataLoss)), failure.Failed, nil},
		"unknown":   {call(wire(connect.CodeUnknown)), failure.Failed, nil},
	} {
		t.Run(name, func(t *testing.T) {
			p := failure.Explain(tc.err)
			if p.Code != tc.code {
				t.Errorf("code %d, want %d: %v", p.Code, tc.code, p)
			}
			if p.What == "" {
				t.Errorf("%+v does not say what happened", p)
			}
			for _, want := range tc.want {
				if !strings.Contains(p.Error(), want) {
					t.Errorf("%q lacks %q", p.Error(), want)
				}
			}
		})
	}
	if p := failure.Explain(nil); p != nil {
		t.Errorf("Explain(nil) = %v, want nil", p)
	}
}

// No Connect error code maps to success.
func TestEveryCodeHasAnExit(t *testing.T) {
	for code := connect.CodeCanceled; code <= connect.CodeUnauthenticated; code++ {
		p := failure.Explain(call(wire(code)))
		if p.Code == failure.OK {
			t.Errorf("%v: exit code = %d, want a failure", code, p.Code)
		}
		if p.Why == "" {
			t.Errorf("%v: got %+v, want a problem with a cause", code, p)
		}
		got := failure.OfRejection(&fairleadv1.Rejection{Code: code.String(), Message: "m"})
		want := failure.Explain(rejected(code, &fairleadv1.Rejection{Message: "m"})).Code
		if got != want {
			t.Errorf("an item rejected with %v ends as %d, its call as %d", code, got, want)
		}
	}
	if got := failure.OfRejection(&fairleadv1.Rejection{Code: "no such"}); got != failure.Refused {
		t.Errorf("a rejection with an unknown code ends as %d", got)
	}
}

func TestWrongSchemeSuggestsTheOther(t *testing.T) {
	for wrong, start := range map[string]func(http.Handler) *httptest.Server{
		"http://": httptest.NewTLSServer, "https://": httptest.NewServer,
	} {
		server := start(http.NotFoundHandler())
		t.Cleanup(server.Close)
		addr := wrong + server.Listener.Addr().String()
		conn, err := client.Dial(client.Config{Addr: addr, Token: "key"})
		if err != nil {
			t.Fatal(err)
		}
		jobs := fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
		_, err = jobs.ListJobs(t.Context(), &fairleadv1.ListJobsRequest{})
		conn.Close()
		p := failure.Explain(&failure.Call{Addr: addr, Err: err})
		if !strings.HasSuffix(p.Remedy, server.URL) {
			t.Errorf("%s: the remedy for %v is %q, want %s", addr, err, p.Remedy, server.URL)
		}
	}
}

func TestResetIsNotAnInterrupt(t *testing.T) {
	for _, err := range []error{
		connect.NewError(connect.CodeCanceled, errors.New("stream error: CANCEL")),
		wire(connect.CodeCanceled),
		&client.Error{Code: connect.CodeCanceled, Message: "stream error: CANCEL"},
	} {
		p := failure.Explain(call(err))
		if p.Code != failure.Unreachable {
			t.Errorf("%v: exit code = %v, want %v", err, p.Code, failure.Unreachable)
		}
		if !strings.Contains(p.Why, "was reset") {
			t.Errorf("%v: cause = %q, want a reset connection", err, p.Why)
		}
	}
}

func TestUnknownTenantNamesTheFlag(t *testing.T) {
	for _, message := range []string{
		"%s names tenant acne, which does not exist", "first use is off (%s names it)",
	} {
		err := rejected(connect.CodeNotFound,
			&fairleadv1.Rejection{Message: fmt.Sprintf(message, "the header Fairlead-Tenant")})
		for source, flags := range map[string][]display.Option{
			"--tenant": {display.Flag("tenant", "acne")}, "the command": nil,
		} {
			p := failure.Explain(&failure.Call{Doing: "list jobs", Flags: flags, Err: err})
			if p.Code != failure.NotFound {
				t.Errorf("exit code = %v, want %v", p.Code, failure.NotFound)
			}
			if want := fmt.Sprintf(message, source); p.Why != want {
				t.Errorf("cause = %q, want %q", p.Why, want)
			}
		}
	}
}

func TestOnlyANewUserIsToldToStartADevelopmentServer(t *testing.T) {
	for _, c := range []struct {
		addr, key string
		want      bool
	}{
		{"http://127.0.0.1:7700", "", true},
		{"http://127.0.0.1:7700", "the API key from FAIRLEAD_TOKEN", false},
		{"https://127.0.0.1:7700", "", false},
		{"http://jobs.example.com", "", false},
	} {
		err := connect.NewError(connect.CodeUnavailable, errors.New("connection refused"))
		p := failure.Explain(&failure.Call{Addr: c.addr, Identity: c.key, Err: err})
		if strings.Contains(p.Remedy, "fairlead dev") != c.want {
			t.Errorf("%+v: %s", c, p.Remedy)
		}
	}
}
