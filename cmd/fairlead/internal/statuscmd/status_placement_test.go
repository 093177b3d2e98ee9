package statuscmd

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// splitCluster is a control plane with one split tenant.
type splitCluster struct {
	rpc.MigrationServiceClient

	since *timestamppb.Timestamp
}

func (c splitCluster) ListMigrations(
	context.Context, *pb.ListMigrationsRequest,
) (*pb.ListMigrationsResponse, error) {
	lanes := []*pb.MigrationLane{{Owner: "cell-b", CommitTime: c.since}, {Owner: "cell-a"}}
	migration := &pb.Migration{Tenant: "acme", Lanes: lanes}
	return &pb.ListMigrationsResponse{Migrations: []*pb.Migration{migration}}, nil
}

func TestSplitNoteNamesTheWaitOfKeyedJobs(t *testing.T) {
	const want = "Split between two cells, so any jobs with a concurrency key may wait for up to " +
		"5 minutes: acme (see fairlead migrate list)."

	c := splitCluster{since: timestamppb.New(time.Unix(1_800_000_000, 0))}
	got := migrationNotes(t.Context(), &cli.Session{Migrations: c}, c.since.AsTime().Add(time.Minute))
	if !slices.Equal(got, []string{want}) {
		t.Errorf("got %q, want %q", got, want)
	}
}
