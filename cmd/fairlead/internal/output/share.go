package output

import "fmt"

// Share formats a fraction from 0 to 1 as a percentage.
func Share(fraction float64) string { return fmt.Sprintf("%.1f%%", 100*fraction) }
