package harness

import (
	"os"
	"testing"
)

const fullEnv = "FAIRLEAD_FULL"

// Full reports whether long tests run at their full size, as in .ci/run, and not on a sample.
func Full() bool { return os.Getenv(fullEnv) != "" }

// NeedFull skips a long test that has no smaller size, unless FAIRLEAD_FULL is set.
func NeedFull(tb testing.TB, why string) {
	tb.Helper()
	if !Full() {
		tb.Skipf("%s: set %s=1, as .ci/run does", why, fullEnv)
	}
}
