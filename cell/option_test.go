package cell

import "testing"

func TestOptionNeedsItsLevelOnlyWhenSet(t *testing.T) {
	for name, c := range map[string]struct {
		option Option
		set    bool
	}{
		"zero":   {Option{Number: new(int32)}, false},
		"number": {Option{Number: new(int32(-1))}, true},
		"false":  {Option{Flag: new(bool)}, false},
		"true":   {Option{Flag: new(true)}, true},
	} {
		c.option.Level = Level4
		if err := c.option.CheckLevel(Level3); (err != nil) != c.set {
			t.Errorf("%s, below its level: %v", name, err)
		}
		if err := c.option.CheckLevel(Level4); err != nil {
			t.Errorf("%s, at its level: %v", name, err)
		}
	}
}
