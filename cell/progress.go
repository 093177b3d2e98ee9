package cell

import (
	"math"
	"strings"
)

// ProgressTextMax is how many bytes of a progress text are kept.
const ProgressTextMax = 256

// EncryptedTextMark begins an encrypted progress text. No other text has it, because it is not
// valid UTF-8.
const EncryptedTextMark = "\xff"

// Progress is an attempt's progress as reported by its handler.
type Progress struct {
	Fraction float64 // 0 to 1
	Text     string
}

// NewProgress clamps a report to the valid range. It never fails, because progress is sent with the
// extensions of all of a worker's leases, and one handler's bad value must not cause those to be
// lost.
func NewProgress(fraction float64, text string) *Progress {
	if math.IsNaN(fraction) {
		fraction = 0
	}
	text = strings.ToValidUTF8(text[:min(len(text), ProgressTextMax)], "")
	return &Progress{Fraction: min(max(fraction, 0), 1), Text: strings.Clone(text)}
}
