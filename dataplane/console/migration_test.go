package console

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestUndoneMigrationSaysHowItEnded(t *testing.T) {
	for state, want := range map[pb.MigrationState]string{
		pb.MigrationState_MIGRATION_STATE_ABORTING:    "stays in a: its migration to b is being aborted",
		pb.MigrationState_MIGRATION_STATE_ABORTED:     "stays in a: its migration to b was aborted",
		pb.MigrationState_MIGRATION_STATE_REVERSING:   "is moving back from b to a",
		pb.MigrationState_MIGRATION_STATE_ROLLED_BACK: "returned to a: its migration to b was rolled back",
	} {
		if got := migrationStatus(&pb.Migration{State: state, Source: "a", Target: "b"}); got != want {
			t.Errorf("%s: got %q, want %q", state, got, want)
		}
	}
}

func TestCompletedMigrationDoesNotClaimItsWholeWindow(t *testing.T) {
	options := &pb.MigrationOptions{RollbackWindow: durationpb.New(24 * time.Hour)}
	for state, want := range map[pb.MigrationState]string{
		pb.MigrationState_MIGRATION_STATE_CUT_OVER: "for rollback, for up to 24 h",
		pb.MigrationState_MIGRATION_STATE_DRAINING: "for rollback",
		pb.MigrationState_MIGRATION_STATE_RELEASED: "for rollback",
	} {
		steps := migrationSteps(&pb.Migration{State: state, Options: options})
		if got := steps[len(steps)-1].Text; !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want the ending %q", state, got, want)
		}
	}
}
