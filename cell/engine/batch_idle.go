package engine

import "github.com/fairlead/fairlead/cell"

// Changed returns when the batch last gained a job, or one of its jobs finished.
func (b *Batch) Changed() cell.Instant { return b.changed }
