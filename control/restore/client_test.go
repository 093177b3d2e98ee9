package restore_test

import (
	"context"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/control/restore"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// largeTenant needs several calls to remove its records.
type largeTenant struct {
	rpc.UnimplementedRestoreServiceHandler

	callsLeft int
}

func (l *largeTenant) AbortRestore(
	context.Context, *pb.AbortRestoreRequest,
) (*pb.AbortRestoreResponse, error) {
	if l.callsLeft > 0 {
		l.callsLeft--
		return nil, rejection.New(connect.CodeUnavailable, &pb.Rejection{Reason: "STILL_WIPING"})
	}
	return &pb.AbortRestoreResponse{Aborted: true}, nil
}

func TestLongWipeUsesNoRetries(t *testing.T) {
	once := func(ctx context.Context, _ string, attempt func(context.Context) error) error {
		return attempt(ctx)
	}
	c := restore.Client{Service: &largeTenant{callsLeft: 100}, Retry: once, Tenant: "acme"}
	if aborted, err := c.Abort(t.Context()); !aborted || err != nil {
		t.Errorf("Abort() = %v, %v, want true, nil", aborted, err)
	}
}
