package cell

import (
	"math"
	"strings"
)

// ProgressTextMax is how many bytes of a progress text are kept.
const ProgressTextMax = 256

// Progress is how far an attempt has come, as its handler reports it.
type Progress struct {
	Fraction float64 // 0 to 1
	Text     string
}

// NewProgress brings a report within bounds. It refuses nothing: progress travels with the
// extensions of all of a worker's leases, and one handler's division by zero must not cost those.
func NewProgress(fraction float64, text string) *Progress {
	if math.IsNaN(fraction) {
		fraction = 0
	}
	text = strings.ToValidUTF8(text[:min(len(text), ProgressTextMax)], "")
	return &Progress{Fraction: min(max(fraction, 0), 1), Text: strings.Clone(text)}
}
