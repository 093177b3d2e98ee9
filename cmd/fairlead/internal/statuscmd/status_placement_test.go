package statuscmd

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// splitCluster is a control plane with one split tenant. At level 0, GetCluster fails.
type splitCluster struct {
	rpc.ClusterServiceClient
	rpc.MigrationServiceClient

	level int32
	since *timestamppb.Timestamp
}

func (c splitCluster) GetCluster(
	context.Context, *pb.GetClusterRequest,
) (*pb.GetClusterResponse, error) {
	if c.level == 0 {
		return nil, errors.New("no leader")
	}
	return &pb.GetClusterResponse{FeatureLevel: c.level}, nil
}

func (c splitCluster) ListMigrations(
	context.Context, *pb.ListMigrationsRequest,
) (*pb.ListMigrationsResponse, error) {
	lanes := []*pb.MigrationLane{{Owner: "cell-b", CommitTime: c.since}, {Owner: "cell-a"}}
	migration := &pb.Migration{Tenant: "acme", Lanes: lanes}
	return &pb.ListMigrationsResponse{Migrations: []*pb.Migration{migration}}, nil
}

func TestSplitNoteFollowsTheFeatureLevel(t *testing.T) {
	const plain = "Split between two cells: acme (see fairlead migrate list)."

	for level, want := range map[int32]string{
		0:            plain,
		cell.Level12: plain,
		cell.Level13: "Split between two cells, so any jobs with a concurrency key may wait for up to " +
			"5 minutes: acme (see fairlead migrate list).",
	} {
		c := splitCluster{level: level, since: timestamppb.New(time.Unix(1_800_000_000, 0))}
		s := &cli.Session{Cluster: c, Migrations: c}
		got := migrationNotes(t.Context(), s, c.since.AsTime().Add(time.Minute))
		if !slices.Equal(got, []string{want}) {
			t.Errorf("at level %d: got %q, want %q", level, got, want)
		}
	}
}
