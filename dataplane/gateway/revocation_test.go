package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpcreflect"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// revocableDirectory is a directory whose keys can be revoked.
type revocableDirectory struct {
	mu   sync.Mutex
	keys fakeDirectory
}

func (r *revocableDirectory) Lookup(hash [32]byte) (cell.Caller, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.keys.Lookup(hash)
}

func (r *revocableDirectory) revoke(s Secret) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.keys, s)
}

// blockingServices serves calls that block until they are canceled, and an endless backup.
type blockingServices struct {
	fairleadv1connect.UnimplementedWorkerServiceHandler
	fairleadv1connect.UnimplementedClusterServiceHandler
	fakeJobs
	begun, gone chan string
}

func (l blockingServices) last(ctx context.Context, name string) error {
	l.begun <- name
	<-ctx.Done()
	l.gone <- name
	return ctx.Err()
}

func (l blockingServices) Lease(
	ctx context.Context, _ *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	// A lease that is granted after the revocation must not reach the caller.
	_ = l.last(ctx, "lease")
	return &fairleadv1.LeaseResponse{Leases: []*fairleadv1.JobLease{{JobId: "late"}}}, nil
}

func (l blockingServices) WaitJob(
	ctx context.Context, _ *fairleadv1.WaitJobRequest,
) (*fairleadv1.WaitJobResponse, error) {
	return nil, l.last(ctx, "wait")
}

func (l blockingServices) SaveSnapshot(
	ctx context.Context, _ *fairleadv1.SaveSnapshotRequest,
	out *connect.ServerStream[fairleadv1.SaveSnapshotResponse],
) error {
	if err := out.Send(&fairleadv1.SaveSnapshotResponse{Data: []byte("piece")}); err != nil {
		return err
	}
	return l.last(ctx, "save")
}

func serveBlocking(t *testing.T, dir Directory) (*httptest.Server, blockingServices) {
	t.Helper()
	l := blockingServices{begun: make(chan string, 10), gone: make(chan string, 10)}
	mux, err := Mux(nil,
		Mounted(fairleadv1connect.NewJobServiceHandler(l, HandlerOptions()...)),
		Mounted(fairleadv1connect.NewWorkerServiceHandler(l, HandlerOptions()...)),
		Mounted(fairleadv1connect.NewClusterServiceHandler(l, HandlerOptions()...)))
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(nil)
	s.Config = Server(open(t, dir, nil).Handler(mux))
	s.EnableHTTP2 = true
	s.StartTLS()
	t.Cleanup(s.Close)
	return s, l
}

// In every protocol, revoking a key ends its open calls within 5 s, with the reason. Other keys'
// calls continue.
func TestRevocationEndsOpenCalls(t *testing.T) {
	t.Parallel()
	dir := &revocableDirectory{keys: fakeDirectory{
		"gone": tenantKey(cell.PermissionWork, cell.PermissionRead),
		"kept": tenantKey(cell.PermissionWork), "admin": platformKey(cell.PermissionAdmin),
	}}
	s, l := serveBlocking(t, dir)
	protocols := map[string]connect.ClientOption{
		"connect": connect.WithProtoJSON(), "grpc": connect.WithGRPC(),
		"grpc-web": connect.WithGRPCWeb(),
	}
	type end struct {
		name string
		err  error
	}
	ends := make(chan end, 10)
	calls := 0
	call := func(name string, do func() error) {
		calls++
		go func() { ends <- end{name, do()} }()
	}
	for name, p := range protocols {
		worker := fairleadv1connect.NewWorkerServiceClient(s.Client(), s.URL, p, withKey("gone"))
		jobs := fairleadv1connect.NewJobServiceClient(s.Client(), s.URL, p, withKey("gone"))
		call("lease "+name, func() error {
			answer, err := worker.Lease(t.Context(), &fairleadv1.LeaseRequest{})
			if len(answer.GetLeases()) > 0 {
				t.Errorf("%s: a revoked key was given a job", name)
			}
			return err
		})
		call("wait "+name, func() error {
			_, err := jobs.WaitJob(t.Context(), &fairleadv1.WaitJobRequest{})
			return err
		})
	}
	staying, leave := context.WithCancel(t.Context())
	stayed := make(chan error, 1)
	go func() {
		_, err := fairleadv1connect.NewWorkerServiceClient(s.Client(), s.URL,
			withKey("kept")).Lease(staying, &fairleadv1.LeaseRequest{})
		stayed <- err
	}()
	for range calls + 1 {
		<-l.begun
	}
	dir.revoke("gone")
	revoked := time.Now()
	for range calls {
		e := <-ends
		if connect.CodeOf(e.err) != connect.CodeUnauthenticated ||
			!strings.Contains(e.err.Error(), "revoked") {
			t.Errorf("%s ended with %v", e.name, e.err)
		}
	}
	if took := time.Since(revoked); took > 5*time.Second {
		t.Errorf("open calls ended %v after the revocation", took)
	}
	select {
	case err := <-stayed:
		t.Errorf("a call with a valid key ended: %v", err)
	default:
	}
	leave()
	t.Logf("ended here: %v", <-stayed)
}

// Revoking a key ends its response streams and request streams.
func TestRevocationEndsStreams(t *testing.T) {
	t.Parallel()
	dir := &revocableDirectory{keys: fakeDirectory{"gone": platformKey(cell.PermissionAdmin)}}
	s, l := serveBlocking(t, dir)
	client := fairleadv1connect.NewClusterServiceClient(s.Client(), s.URL)
	ctx, info := connect.NewClientContext(t.Context())
	info.RequestHeader().Set("Authorization", "Bearer gone")
	stream, err := client.SaveSnapshot(ctx, &fairleadv1.SaveSnapshotRequest{})
	if err != nil || !stream.Receive() {
		t.Fatal(err, stream.Err())
	}
	<-l.begun
	asker := grpcreflect.NewClient(s.Client(), s.URL, connect.WithGRPC())
	asking := asker.NewStream(t.Context(), grpcreflect.WithRequestHeaders(http.Header{
		"Authorization": {"Bearer gone"},
	}))
	if _, err := asking.ListServices(); err != nil {
		t.Fatal(err)
	}
	dir.revoke("gone")
	revoked := time.Now()
	if stream.Receive() || stream.Err() == nil {
		t.Errorf("the backup continued: %v", stream.Err())
	}
	<-l.gone
	for time.Since(revoked) < 5*time.Second {
		if _, err := asking.ListServices(); err != nil {
			break
		}
	}
	if took := time.Since(revoked); took >= 5*time.Second {
		t.Errorf("streams ended %v after the revocation", took)
	}
}

// A request is not executed if its key is revoked while its body is still arriving.
func TestRevocationEndsSlowBodies(t *testing.T) {
	t.Parallel()
	dir := &revocableDirectory{keys: fakeDirectory{"gone": tenantKey(cell.PermissionSubmit)}}
	s := serveJobs(t, open(t, dir, nil),
		func(context.Context, *fairleadv1.SubmitRequest) (*fairleadv1.SubmitResponse, error) {
			t.Error("a job was submitted with a revoked key")
			return nil, errors.New("no")
		})
	body, rest := io.Pipe()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
		s.URL+fairleadv1connect.JobServiceSubmitProcedure, body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer gone")
	req.Header.Set("Content-Type", "application/json")
	go func() {
		_, _ = io.WriteString(rest, `{"job":`)
		dir.revoke("gone")
		t := time.NewTimer(keyCheckEvery + 100*time.Millisecond)
		<-t.C
		_, _ = io.WriteString(rest, `{"operation":"op"}}`)
		_ = rest.Close()
	}()
	resp, err := s.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("answered %s", resp.Status)
	}
}

// The API key is checked for as long as a call is open, and not only in its first second.
func TestRevocationEndsAnOldCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := &revocableDirectory{keys: fakeDirectory{"gone": tenantKey(cell.PermissionRead)}}
		handler := open(t, dir, nil).Handler(http.HandlerFunc(
			func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))

		const revokedAfter, endsWithin = 10 * time.Second, 5 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), revokedAfter+endsWithin)
		defer cancel()
		req := httptest.NewRequestWithContext(ctx, http.MethodPost,
			fairleadv1connect.JobServiceWaitJobProcedure, strings.NewReader("{}"))
		req.Header.Set("Authorization", "Bearer gone")
		req.Header.Set("Content-Type", "application/json")

		began, resp := time.Now(), httptest.NewRecorder()
		time.AfterFunc(revokedAfter, func() { dir.revoke("gone") })
		handler.ServeHTTP(resp, req)

		if took := time.Since(began); resp.Code != http.StatusUnauthorized || took < revokedAfter {
			t.Errorf("got %d after %v, want 401 after the revocation", resp.Code, took)
		}
	})
}
