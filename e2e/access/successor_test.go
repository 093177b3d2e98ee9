package access

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// testReusedID holds requests between their authentication and their bodies, while their tenant is
// deleted and created again.
func (p platform) testReusedID() {
	const id = "reused"
	t, ctx := p.t, p.t.Context()
	tenants := rpc.NewTenantServiceClient(p.admin.HTTP, p.admin.URL)
	must(tenants.CreateTenant(ctx, &pb.CreateTenantRequest{Id: id}))
	key := must(rpc.NewKeyServiceClient(p.admin.HTTP, p.admin.URL).CreateKey(ctx,
		&pb.CreateKeyRequest{Scopes: []pb.Scope{pb.Scope_SCOPE_SUBMIT, pb.Scope_SCOPE_READ}}))
	p.config.Token, p.config.Tenant = client.Token(key.GetSecret()), id
	application := must(client.Dial(p.config))
	defer application.Close()
	submits := func() bool { return p.submit(application, &pb.JobSpec{Operation: "op"}) == nil }
	harness.Eventually(t, time.Minute, "the gateway knows the key", submits)

	held := map[string]func() int{}
	for procedure, body := range map[string]string{
		rpc.JobServiceSubmitProcedure:             `{"job": {"operation": "old"}}`,
		rpc.JobServiceListJobsProcedure:           `{}`,
		rpc.BatchServiceCreateBatchProcedure:      `{"batchId": "old"}`,
		rpc.ScheduleServiceListSchedulesProcedure: `{}`,
		rpc.ContractServiceGetContractProcedure:   `{}`,
	} {
		held[procedure] = p.hold(id, procedure, body)
	}

	deletions := rpc.NewDeletionServiceClient(p.admin.HTTP, p.admin.URL)
	must(deletions.DeleteTenant(ctx, &pb.DeleteTenantRequest{Id: id}))
	harness.Eventually(t, time.Minute, "the id can be used again", func() bool {
		_, err := tenants.CreateTenant(ctx, &pb.CreateTenantRequest{Id: id})
		return err == nil
	})
	for procedure, finish := range held {
		if finish() == http.StatusOK {
			t.Errorf("%s of the deleted tenant reached its successor", procedure)
		}
	}
	harness.Eventually(t, time.Minute, "the successor accepts jobs", submits)
}

// hold returns once the server has authenticated a request and asks for its body. finish sends the
// body and returns the HTTP status.
func (p platform) hold(tenant, procedure, body string) (finish func() int) {
	roots := x509.NewCertPool()
	if p.config.CAFile != "" {
		roots.AppendCertsFromPEM(must(os.ReadFile(p.config.CAFile)))
	}
	transport := &http.Transport{
		ExpectContinueTimeout: time.Minute, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13},
	}
	reader, writer := io.Pipe()
	req := must(http.NewRequestWithContext(p.t.Context(), http.MethodPost,
		p.admin.URL+procedure, reader))
	req.ContentLength = int64(len(body))
	req.Header = http.Header{
		"Authorization": {"Bearer " + string(p.config.Token)}, wire.HeaderTenant: {tenant},
		"Content-Type": {"application/json"}, "Expect": {"100-continue"},
	}
	status := make(chan int, 1)
	go func() {
		defer close(status)
		if resp, err := transport.RoundTrip(req); err == nil {
			defer resp.Body.Close()
			status <- resp.StatusCode
		}
	}()
	if _, err := io.WriteString(writer, body[:1]); err != nil {
		p.t.Fatalf("%s was rejected with status %d before its body", procedure, <-status)
	}
	return func() int {
		_, _ = io.WriteString(writer, body[1:]) // a slow deletion may outlast the body's deadline
		writer.Close()
		return <-status
	}
}
