package worker

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func localEndpoint(url string) HTTPConfig {
	return HTTPConfig{URL: url, AllowPlain: true, AllowPrivate: true}
}

func onceTask() *Task {
	task := postTask()
	task.AtMostOnce = true
	return task
}

// requeues reports whether the cell would run an at-most-once job again after the outcome.
func requeues(out Outcome) bool { return out.proto(&pb.JobLease{}).GetRelease().GetDelay() != nil }

func TestUnsentRequestIsNotAnAttempt(t *testing.T) {
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	stopped := httptest.NewServer(http.NotFoundHandler())
	stopped.Close()

	for _, url := range []string{stopped.URL, untrusted.URL} {
		if out := post(t, localEndpoint(url), postTask()); out.cause != causeService {
			t.Errorf("%s: an ordinary job has the outcome %+v", url, out)
		}
		if out := post(t, localEndpoint(url), onceTask()); out.Unable == "" || !requeues(out) {
			t.Errorf("%s: an at-most-once job has the outcome %+v", url, out)
		}
	}
}

func TestTimeoutWhileConnectingPostponesOnlyItsJob(t *testing.T) {
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	for _, timeout := range []time.Duration{time.Nanosecond, 20 * time.Millisecond} {
		task := onceTask()
		task.ExecutionTimeout = timeout
		out := post(t, localEndpoint("https://"+silent.Addr().String()), task)
		if out.Unable != "" || !requeues(out) {
			t.Errorf("after %v, the outcome is %+v", timeout, out)
		}
	}
}

func TestInvalidRequestFailsOnlyItsJob(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	defer s.Close()

	task := onceTask()
	task.Payload = client.Bytes("text/\n", []byte("x"))
	if out := post(t, localEndpoint(s.URL), task); out.Verdict != VerdictFailure {
		t.Errorf("the outcome is %+v", out)
	}
}

// net/http repeats an ordinary job's request on a new connection, which the dead service refuses.
func TestRequestThatKillsTheServiceIsAnAttempt(t *testing.T) {
	for _, task := range []*Task{postTask(), onceTask()} {
		var requests atomic.Int32
		s := httptest.NewUnstartedServer(nil)
		s.Config.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			if requests.Add(1) > 1 {
				s.Listener.Close()
				panic(http.ErrAbortHandler)
			}
		})
		s.Start()
		t.Cleanup(s.Close)

		h, err := HTTP(localEndpoint(s.URL))
		if err != nil {
			t.Fatal(err)
		}
		reg := NewRegistry()
		if err := reg.Add("op", h); err != nil {
			t.Fatal(err)
		}

		for _, want := range []Verdict{VerdictSuccess, VerdictFailure} {
			if out := Execute(t.Context(), reg, task); out.Verdict != want {
				t.Errorf("the outcome is %+v, want a %v", out, want)
			}
		}
	}
}
