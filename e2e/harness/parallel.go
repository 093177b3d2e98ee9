package harness

import (
	"flag"
	"strconv"
)

// SetParallel lets n tests run at once, however many CPU cores there are. Call it from the
// TestMain of a package whose tests mostly wait. The flag -parallel overrides it.
func SetParallel(n int) {
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
}
