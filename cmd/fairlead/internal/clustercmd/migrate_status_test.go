package clustercmd

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/movestep"
)

func TestOnlyAMigrationThatArrivedIsDone(t *testing.T) {
	for state, want := range map[pb.MigrationState]string{
		pb.MigrationState_MIGRATION_STATE_RELEASED:    percent(1),
		pb.MigrationState_MIGRATION_STATE_ABORTING:    output.None,
		pb.MigrationState_MIGRATION_STATE_ABORTED:     output.None,
		pb.MigrationState_MIGRATION_STATE_REVERSING:   output.None,
		pb.MigrationState_MIGRATION_STATE_ROLLED_BACK: output.None,
	} {
		if got := doneText(time.Time{}, &pb.Migration{State: state}); got != want {
			t.Errorf("%s: got %q, want %q", state, got, want)
		}
	}
}

func TestEventsUseTheWordsOfTheSteps(t *testing.T) {
	for what, want := range map[string]string{
		"fence batch":               "fence batch",
		"commit batch at 7":         "drain and cut over batch at 7",
		"reverse_commit batch at 9": "drain and return batch at 9",
	} {
		if got := movestep.EventText(&pb.MigrationEvent{What: what}); got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
}

func TestDrainingIsExplained(t *testing.T) {
	m := &pb.Migration{State: pb.MigrationState_MIGRATION_STATE_DRAINING}
	if got, want := stateText(m), "draining (deleting the old copy)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
