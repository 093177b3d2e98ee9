package command

import "testing"

func TestKeyUseKeepsItsType(t *testing.T) {
	if got := TypeOf(RecordKeyUse{}); got != 85 {
		t.Errorf("type = %d, want 85", got)
	}
}
