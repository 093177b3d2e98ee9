package command

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
)

// An earlier release rejects the unknown scope, so its replicas would diverge.
func TestTheProvisionScopeNeedsLevel8(t *testing.T) {
	key := CreateKey{Permissions: []cell.Permission{cell.PermissionSubmit, cell.PermissionProvision}}
	if got, _ := Level(key); got != cell.Level8 {
		t.Errorf("level = %d, want %d", got, cell.Level8)
	}
}
