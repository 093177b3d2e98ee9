package harness

import (
	"flag"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// Named reports whether tests were selected with -run. A selected test should run even if it is not
// in the sample.
func Named() bool { return flag.Lookup("test.run").Value.String() != "" }

// NeedFull skips a long test, unless FAIRLEAD_FULL is set or -run selects it.
func NeedFull(tb testing.TB, why string) {
	tb.Helper()
	if !testenv.Full() && !Named() {
		tb.Skipf("%s: set %s=1, as .ci/run does", why, testenv.FullVariable)
	}
}

// SetParallel lets n tests run at once, however many CPU cores there are. Call it from the
// TestMain of a package whose tests mostly wait. The flag -parallel overrides it.
func SetParallel(n int) {
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
}
