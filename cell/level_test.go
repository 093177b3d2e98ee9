package cell_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestRequireLevel(t *testing.T) {
	const next = cell.LevelMin + 1
	if err := cell.RequireLevel(next, next, "a feature"); err != nil {
		t.Errorf("at its level: %v", err)
	}

	err := cell.RequireLevel(cell.LevelMin, next, "a feature")
	e, ok := errors.AsType[*cell.LevelError](err)
	if !ok || e.Level != next || !strings.Contains(e.Error(), "fairlead cluster upgrade") {
		t.Errorf("below its level: got %v, want a level error with the remedy", err)
	}
}
