package tenancy

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestOptionNeedsItsLevelOnlyWhenSet(t *testing.T) {
	for name, c := range map[string]struct {
		option cell.Option
		set    bool
	}{
		"zero":   {cell.Option{Number: new(int32)}, false},
		"number": {cell.Option{Number: new(int32(-1))}, true},
		"false":  {cell.Option{Flag: new(bool)}, false},
		"true":   {cell.Option{Flag: new(true)}, true},
	} {
		c.option.Level = cell.Level4
		if err := c.option.CheckLevel(cell.Level3); (err != nil) != c.set {
			t.Errorf("%s, below its level: %v", name, err)
		}
		if err := c.option.CheckLevel(cell.Level4); err != nil {
			t.Errorf("%s, at its level: %v", name, err)
		}
	}
}
