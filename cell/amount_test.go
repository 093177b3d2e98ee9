package cell_test

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestResourcesPrintWithTheirNames(t *testing.T) {
	for want, used := range map[string]cell.Resources{
		"none":               {},
		"tokens=200":         {cell.ResourceTokens: 200 * cell.Unit},
		"cpu_ms=0.6,calls=1": {cell.ResourceCPU: 600_000, cell.ResourceCalls: cell.Unit},
	} {
		if got := fmt.Sprint(used); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
