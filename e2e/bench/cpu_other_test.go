//go:build !unix

package bench

import "time"

// cpuTime is unavailable on this platform.
func cpuTime() time.Duration { return 0 }
