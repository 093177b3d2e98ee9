package harness

import (
	"flag"
	"os"
	"testing"
)

const fullEnv = "FAIRLEAD_FULL"

// Full reports whether long tests run at their full size, as in .ci/run, and not on a sample.
func Full() bool { return os.Getenv(fullEnv) != "" }

// Named reports whether tests were asked for by name. Whoever names a test wants it to run, also
// if it is not in the sample.
func Named() bool { return flag.Lookup("test.run").Value.String() != "" }

// NeedFull skips a long test that has no smaller size, unless FAIRLEAD_FULL is set.
func NeedFull(tb testing.TB, why string) {
	tb.Helper()
	if !Full() {
		tb.Skipf("%s: set %s=1, as .ci/run does", why, fullEnv)
	}
}
