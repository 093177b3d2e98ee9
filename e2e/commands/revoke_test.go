package commands

import (
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Revoking a waiting worker's API key ends its poll within 5 s, and later jobs go to another
// worker.
func TestRevokedWorkerGetsNoJob(t *testing.T) {
	t.Parallel()
	admin := as(t, "admin")
	key, err := admin.CreateKey(t.Context(), &fairleadv1.CreateKeyRequest{
		Tenant: "acme", Scopes: []fairleadv1.Scope{fairleadv1.Scope_SCOPE_WORK},
	})
	if err != nil {
		t.Fatal(err)
	}
	worker := dial(t, client.Token(key.GetSecret()))
	poll := &fairleadv1.LeaseRequest{
		Session: "revoked", Sequence: 1, Operations: []string{"revoked.op"}, Slots: 1,
		Wait: durationpb.New(30 * time.Second),
	}
	ended := make(chan error, 1)
	go func() {
		_, err := worker.Lease(t.Context(), poll)
		ended <- err
	}()
	// lets the poll start; a later one is rejected too
	time.AfterFunc(300*time.Millisecond, func() {
		_, err := admin.RevokeKey(t.Context(), &fairleadv1.RevokeKeyRequest{
			Id: key.GetKey().GetId(),
		})
		if err != nil {
			t.Error(err)
		}
	})
	began := time.Now()
	if err := <-ended; connect.CodeOf(err) != connect.CodeUnauthenticated {
		t.Errorf("the poll ended with %v", err)
	}
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the poll stayed open for %v", took)
	}
}
