package fleet

import "github.com/fairlead/fairlead/cell"

// uncovered returns Staffing.Uncovered. It does not compare the offers of live workers, which say
// nothing of stopped workers.
func (f *Fleet) uncovered(c *cellState) (ids []cell.ID) {
	for _, other := range f.cells {
		if other != c && !Eligible(c.Labels, other.Labels, len(f.cells)) {
			ids = append(ids, other.ID)
		}
	}
	return ids
}
