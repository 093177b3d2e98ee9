package command

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestKeyUseNeedsLevel14(t *testing.T) {
	if got := TypeOf(RecordKeyUse{}); got != 85 {
		t.Errorf("type = %d, want 85", got)
	}
	if got, _ := Level(RecordKeyUse{}); got != cell.Level14 {
		t.Errorf("level = %d, want %d", got, cell.Level14)
	}
}
