package cellserver_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/webhook"
)

const linkSecret, linkAuthorization = "0123456789abcdef", "Bearer open-sesame"

// fakeReceivers serves every host over pipes. The host "slow" never responds, and "down" returns
// 503.
type fakeReceivers struct {
	t       *testing.T
	mu      sync.Mutex
	bodies  map[string][]string // by host
	seconds map[int64]int       // posts to the host busy, which allows five in each second
}

func newFakeReceivers(t *testing.T) *fakeReceivers {
	return &fakeReceivers{t: t, bodies: map[string][]string{}, seconds: map[int64]int{}}
}

func (f *fakeReceivers) configure(c *cellserver.Config) {
	c.Links.Post.Resolve = func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
	}
	c.Links.Post.Guard.Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	c.Links.Post.Dial = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go f.serve(server)
		return client, nil
	}
}

func (f *fakeReceivers) serve(conn net.Conn) {
	defer conn.Close()
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	body, _ := io.ReadAll(r.Body)
	if err := webhook.Verify(r.Header, linkSecret, time.Now(), body); err != nil {
		f.t.Error(err)
	}
	if got := r.Header.Get("Authorization"); (r.Host == "private") != (got == linkAuthorization) {
		f.t.Errorf("%s got the authorization %q", r.Host, got)
	}
	f.mu.Lock()
	f.bodies[r.Host] = append(f.bodies[r.Host], string(body))
	f.seconds[time.Now().Unix()] += strings.Count(r.Host, "busy")
	throttled := r.Host == "busy" && f.seconds[time.Now().Unix()] > 5
	f.mu.Unlock()
	switch {
	case r.Host == "slow" && r.URL.Path == "/hook":
		_, _ = io.Copy(io.Discard, conn)
	case throttled:
		fmt.Fprint(conn,
			"HTTP/1.1 429 No\r\nRetry-After: 1\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
	case r.Host == "down":
		fmt.Fprint(conn, "HTTP/1.1 503 No\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
	default:
		fmt.Fprint(conn, "HTTP/1.1 204 Yes\r\nConnection: close\r\n\r\n")
	}
}

// wantPosts waits briefly, checks the number of posts that a host has received, and returns them.
func (f *fakeReceivers) wantPosts(host string, n int) []string {
	f.t.Helper()
	time.Sleep(100 * time.Millisecond)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.bodies[host]) != n {
		f.t.Fatalf("%s has had %d posts, want %d", host, len(f.bodies[host]), n)
	}
	return f.bodies[host]
}

func callbackTo(host string) *pb.Callback {
	return &pb.Callback{Url: "http://" + host + "/hook", Secret: linkSecret}
}

// runOne leases the operation's only ready job and finishes it.
func (w *testCell) runOne(op string, well bool) *pb.JobLease {
	w.t.Helper()
	l := w.leaseOne(w.worker, "w", op)
	outcome := succeeded(l, "1")
	if !well {
		outcome = failed(l, &pb.Failure{Fatal: true, Error: "no"})
	}
	w.report(w.worker, &pb.ReportRequest{Session: "w", Outcomes: []*pb.Outcome{outcome}})
	time.Sleep(time.Millisecond)
	return l
}

func (w *testCell) createBatch(req *pb.CreateBatchRequest) {
	w.t.Helper()
	if _, err := w.Batches().CreateBatch(w.acme, req); err != nil {
		w.t.Fatal(err)
	}
}

func (w *testCell) closeBatch(req *pb.CloseBatchRequest) *pb.Batch {
	w.t.Helper()
	resp, err := w.Batches().CloseBatch(w.acme, req)
	if err != nil {
		w.t.Fatal(err)
	}
	return resp.GetBatch()
}

func (w *testCell) failover() {
	w.t.Helper()
	w.Follow()
	if err := w.Lead(w.log); err != nil {
		w.t.Fatal(err)
	}
}

// A job batch survives a failover and a migration. Its follow-up job exists once, however often it
// is closed.
func TestBatchLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receivers := newFakeReceivers(t)
		p := openPair(t, receivers.configure)
		a, b := p.cells[0], p.cells[1]
		a.createBatch(&pb.CreateBatchRequest{
			BatchId: "b", Class: batch, Callback: callbackTo("app"),
		})
		for range 4 {
			a.submit(a.acme, &pb.JobSpec{Operation: "row", Class: batch, BatchId: "b"})
		}
		closing := func() *pb.CloseBatchRequest {
			return &pb.CloseBatchRequest{
				BatchId: "b", Then: &pb.JobSpec{Operation: "then"},
				OnSuccess: &pb.JobSpec{Operation: "good"}, OnFailure: &pb.JobSpec{Operation: "bad"},
			}
		}
		var closers sync.WaitGroup
		for range 5 {
			closers.Go(func() { a.closeBatch(closing()) })
		}
		closers.Wait()
		if l := a.runOne("row", true); l.GetLabels()[engine.LabelBatch] != "b" {
			t.Errorf("the worker sees the labels %v", l.GetLabels())
		}
		time.Sleep(10 * time.Second)
		a.failover()
		a.runOne("row", false)
		closed := a.closeBatch(closing())
		if left := closed.GetTimeLeft().AsDuration().Round(time.Second); left != 10*time.Second {
			t.Errorf("two jobs took 10 s, and two more are to take %v", left)
		}
		a.wantState(a.acme, closed.GetOnFailureJobId(), engine.Ready)
		x, _ := a.Jobs().ExplainJob(a.acme, &pb.ExplainJobRequest{JobId: closed.GetThenJobId()})
		if x.GetReason() != pb.WaitReason_WAIT_REASON_AFTER ||
			!strings.Contains(x.GetMessage(), "batch b (2 of 4") {
			t.Errorf("explained as %v", x)
		}
		wait := func(w *testCell) <-chan error {
			return inBackground(func() error {
				_, err := w.Batches().WaitBatch(w.acme, &pb.WaitBatchRequest{BatchId: "b"})
				return err
			})
		}
		waiting := wait(a)
		p.stage(batch)
		p.copy(batch, 0)
		p.switchOver(batch)
		if err := <-waiting; errorHeader(err) == "" {
			t.Errorf("the old cell does not send the wait on: %v", err)
		}
		b.closeBatch(closing())
		waiting = wait(b)
		b.runOne("row", true)
		synctest.Wait()
		wantBlocked(t, "the wait", waiting)
		b.runOne("row", true)
		synctest.Wait()
		if len(waiting) == 0 || <-waiting != nil {
			t.Error("the wait has not ended with the batch")
		}
		if l := b.runOne("then", true); l.GetPayload().GetJson() != `{"batch":"b"}` {
			t.Errorf("the payload is %v", l.GetPayload())
		}
		b.wantState(b.acme, closed.GetOnSuccessJobId(), engine.Cancelled)
		body := receivers.wantPosts("app", 1)[0]
		if !strings.Contains(body, `"total":4,"succeeded":3,"failed":1`) {
			t.Errorf("the callback is %s", body)
		}
		p.check()
		if stateOf(b.Node).JobCount() != 4+3+1 {
			t.Errorf("%d jobs", stateOf(b.Node).JobCount())
		}
	})
}

func TestLinksRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			newFakeReceivers(t).configure(c)
			c.Leader.Links.BatchesMax, c.Links.AfterMax = 2, 2
		})
		w.createBatch(&pb.CreateBatchRequest{BatchId: "open"})
		w.createBatch(&pb.CreateBatchRequest{BatchId: "closed"})
		member := &pb.JobSpec{Operation: "op", BatchId: "closed", IdempotencyKey: "k"}
		own, foreign := w.submit(w.acme, member), w.submit(w.globex, &pb.JobSpec{Operation: "op"})
		w.closeBatch(&pb.CloseBatchRequest{BatchId: "closed", Then: &pb.JobSpec{Operation: "one"}})
		if w.submit(w.acme, member) != own {
			t.Error("a duplicate submission after the close created a new job")
		}
		const precondition, invalid = connect.CodeFailedPrecondition, connect.CodeInvalidArgument
		for name, c := range map[string]struct {
			job           *pb.JobSpec
			code          connect.Code
			reason, field string
		}{
			"no batch": {
				&pb.JobSpec{BatchId: "none"}, connect.CodeNotFound, "NOT_FOUND", "",
			},
			"closed": {&pb.JobSpec{BatchId: "closed"}, precondition, "BATCH_CLOSED", ""},
			"other class": {
				&pb.JobSpec{BatchId: "open", Class: batch}, precondition, "BATCH_CLASS", "",
			},
			"after its own": {
				&pb.JobSpec{BatchId: "open", After: &pb.After{BatchIds: []string{"open"}}},
				precondition, "BATCH_OPEN", "",
			},
			"another tenant's": {
				&pb.JobSpec{After: &pb.After{JobIds: []string{foreign}}}, connect.CodeNotFound,
				"NOT_FOUND", "",
			},
			"another class's": {
				&pb.JobSpec{Class: batch, After: &pb.After{JobIds: []string{own}}},
				connect.CodeNotFound, "NOT_FOUND", "",
			},
			"too many": {
				&pb.JobSpec{After: &pb.After{JobIds: []string{own, own, own}}}, invalid,
				"BAD_FIELD", "job.after",
			},
			"no id": {&pb.JobSpec{BatchId: "~x"}, invalid, "BAD_FIELD", "job.batch_id"},
			"private": {
				&pb.JobSpec{Callback: callbackTo("10.0.0.1")}, invalid, "BAD_FIELD",
				"job.callback.url",
			},
		} {
			c.job.Operation = "op"
			_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: c.job})
			wantRejection(t, name, err, c.code, c.reason, c.field)
		}
		_, err := w.Batches().CreateBatch(w.acme, &pb.CreateBatchRequest{
			BatchId: "open", Class: batch,
		})
		wantRejection(t, "an id of the other class", err, connect.CodeAlreadyExists,
			"BATCH_TAKEN", "")
		_, err = w.Batches().CloseBatch(w.acme, &pb.CloseBatchRequest{
			BatchId: "closed", Then: &pb.JobSpec{Operation: "two"},
		})
		wantRejection(t, "a second follower", err, connect.CodeAlreadyExists, "BATCH_TAKEN", "")
		_, err = w.Batches().GetBatch(w.globex, &pb.GetBatchRequest{BatchId: "open"})
		wantRejection(t, "another tenant's batch", err, connect.CodeNotFound, "NOT_FOUND", "")
		_, err = w.Batches().CreateBatch(w.acme, &pb.CreateBatchRequest{BatchId: "third"})
		wantRejection(t, "one batch too many", err, connect.CodeResourceExhausted,
			"BATCHES_MAX", "")
		page, _ := w.Batches().ListBatches(w.acme, &pb.ListBatchesRequest{PageSize: 1})
		if len(page.GetBatches()) != 1 || page.GetBatches()[0].GetId() != "closed" ||
			page.GetNextPageToken() != "open" {
			t.Errorf("the first page is %v", page)
		}
		if testenv.Full() { // a virtual day takes seconds
			time.Sleep(25 * time.Hour) // the idle open batch expires
			w.createBatch(&pb.CreateBatchRequest{BatchId: "third"})
		}
	})
}

func TestFailureCancelsDependents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, newFakeReceivers(t).configure)
		first := w.submit(w.acme, &pb.JobSpec{Operation: "first"})
		second := w.submit(w.acme, &pb.JobSpec{
			Operation: "second", After: &pb.After{JobIds: []string{first}},
		})
		third := w.submit(w.acme, &pb.JobSpec{
			Operation: "third", After: &pb.After{JobIds: []string{second}},
		})
		w.submit(w.acme, &pb.JobSpec{
			Operation: "tidy", After: &pb.After{JobIds: []string{third}, RunOnFailure: true},
		})
		w.runOne("first", false)
		j := w.wantState(w.acme, third, engine.Cancelled)
		if j.GetError() != "not run: "+second+" ended as cancelled" {
			t.Errorf("its error is %q", j.GetError())
		}
		w.runOne("tidy", true)
		for _, id := range []string{first, second, third} {
			if _, err := w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{JobId: id}); err != nil {
				t.Fatal(err)
			}
		}
		for _, op := range []string{"first", "second"} {
			w.wantState(w.acme, third, engine.Delayed)
			w.runOne(op, true)
		}
		w.runOne("third", true)
		(&pair{t: t, cells: [2]*testCell{w, w}}).check()
	})
}

func (w *testCell) endWithCallback(ctx context.Context, host string) {
	w.t.Helper()
	id := w.submit(ctx, &pb.JobSpec{Operation: "op", Callback: callbackTo(host)})
	if _, err := w.Jobs().CancelJob(ctx, &pb.CancelJobRequest{JobId: id}); err != nil {
		w.t.Fatal(err)
	}
}

func TestSlowReceiverDelaysOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receivers := newFakeReceivers(t)
		w := startCell(t, func(c *cellserver.Config) {
			receivers.configure(c)
			c.Leader.Links.CallbacksWaitingMax, c.Links.PostsMax = 41, 20
		})
		for range 40 {
			w.endWithCallback(w.acme, "slow")
		}
		receivers.wantPosts("slow", 8)
		w.endWithCallback(w.acme, "fast")
		receivers.wantPosts("fast", 1)
		for range 10 {
			w.endWithCallback(w.globex, "slow")
		}
		// The other half of the cell's places is for tenants with none.
		receivers.wantPosts("slow", 10)
		w.endWithCallback(w.acme, "slow")
		_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{
			Job: &pb.JobSpec{Operation: "op", Callback: callbackTo("x")},
		})
		wantRejection(t, "one callback too many", err, connect.CodeResourceExhausted,
			"CALLBACKS_WAITING_MAX", "")
		w.submit(w.acme, &pb.JobSpec{Operation: "plain"})
		w.runOne("plain", true)
		(&pair{t: t, cells: [2]*testCell{w, w}}).check()
	})
}

// A migration waits until the target's workers offer the tenant's operations.
func TestCallbacksNeedNoWorkerForAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receivers := newFakeReceivers(t)
		w := startCell(t, receivers.configure)
		for _, host := range []string{"app", "down"} { // one has ended, and one waits
			w.endWithCallback(w.acme, host)
			receivers.wantPosts(host, 1)
		}
		if got := w.LaneService.Operations(t.Context(), "acme"); len(got) != 1 || got[0] != "op" {
			t.Errorf("needed: %v", got)
		}
	})
}

func TestCallbackIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receivers := newFakeReceivers(t)
		w := startCell(t, func(c *cellserver.Config) {
			receivers.configure(c)
			c.Links.AttemptsMax = 3
		})
		w.endWithCallback(w.acme, "down")
		receivers.wantPosts("down", 1)
		list, _ := w.Jobs().ListJobs(w.acme, &pb.ListJobsRequest{
			Operation: string(engine.CallbackOperation),
		})
		if strings.Contains(list.String(), linkSecret) {
			t.Error("the secret is shown")
		}
		id := list.GetJobs()[0].GetId()
		w.failover()
		time.Sleep(time.Minute)
		receivers.wantPosts("down", 3)
		if j := w.wantState(w.acme, id, engine.Failed); !strings.Contains(j.GetError(), "503") {
			t.Errorf("its error is %q", j.GetError())
		}
		if _, err := w.Jobs().RetryJob(w.acme, &pb.RetryJobRequest{JobId: id}); err != nil {
			t.Fatal(err)
		}
		receivers.wantPosts("down", 4)
		w.endWithCallback(w.globex, "slow")
		receivers.wantPosts("slow", 1)
		w.failover() // cuts the post off
		receivers.wantPosts("slow", 2)
		(&pair{t: t, cells: [2]*testCell{w, w}}).check()
	})
}

func TestCallbacksLeaveHalfOfTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, newFakeReceivers(t).configure)
		policy := tenancy.TenantPolicy{
			Tenant: "acme", Weight: cell.WeightDefault, Epoch: 2, BacklogJobsMax: 10,
		}
		if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{policy}); err != nil {
			t.Fatal(err)
		}
		req := &pb.SubmitBatchRequest{}
		for range 10 {
			req.Jobs = append(req.Jobs, &pb.JobSpec{Operation: "op", Callback: callbackTo("down")})
		}
		_, err := w.Jobs().SubmitBatch(w.acme, req)
		if err != nil || stateOf(w.Node).JobCount() != 5 {
			t.Fatalf("%d jobs are accepted: %v", stateOf(w.Node).JobCount(), err)
		}
		for range 5 {
			w.submit(w.acme, &pb.JobSpec{Operation: "plain"})
		}
	})
}

func TestHangingPathDoesNotBlockItsHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receivers := newFakeReceivers(t)
		w := startCell(t, receivers.configure)
		for range 40 {
			w.endWithCallback(w.acme, "slow")
		}
		receivers.wantPosts("slow", 8)
		w.endWithCallback(w.acme, "slow/healthy")
		receivers.wantPosts("slow", 9)
	})
}

func TestThrottlingReceiverIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receivers := newFakeReceivers(t)
		w := startCell(t, func(c *cellserver.Config) {
			receivers.configure(c)
			c.Links.AttemptsMax = 1
		})
		for range 100 {
			w.endWithCallback(w.acme, "busy")
		}
		w.endWithCallback(w.acme, "fast")
		receivers.wantPosts("fast", 1)
		time.Sleep(time.Minute)
		synctest.Wait()
		receivers.mu.Lock()
		defer receivers.mu.Unlock()
		posts, accepted := len(receivers.bodies["busy"]), 0
		for _, n := range receivers.seconds {
			accepted += min(n, 5)
		}
		t.Logf("%d posts", posts)
		// The order of simultaneous responses varies, and with it the number of pauses. Each pause
		// costs about six posts. Retrying every second without pacing would take about 1,000.
		if accepted != 100 || posts >= 140 {
			t.Errorf("%d of %d posts were accepted", accepted, posts)
		}
	})
}
