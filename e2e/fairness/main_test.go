package fairness

import (
	"flag"
	"os"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// casesVar sets the number of random workloads per property. The default takes seconds.
const casesVar = "FAIRLEAD_FAIRNESS_CASES"

func TestMain(m *testing.M) {
	if os.Getenv(casesVar) != "" {
		// A search for new cases needs a new seed, which rapid draws if it is given zero.
		if err := flag.Set("rapid.seed", "0"); err != nil {
			panic(err)
		}
	}
	os.Exit(testenv.Run(m))
}

// cases checks a property on random workloads: the usual number, a tenth as a sample, or the number
// in casesVar.
func cases(t *testing.T, usual int, property func(*rapid.T)) {
	t.Helper()
	n := usual
	if sampled() {
		n = max(1, usual/10)
	}
	if text := os.Getenv(casesVar); text != "" {
		var err error
		if n, err = strconv.Atoi(text); err != nil || n < 1 {
			t.Fatalf("%s is %q: give a number above 0", casesVar, text)
		}
	}
	// rapid reads the flag when a check begins, and tests of this package do not run in parallel.
	if err := flag.Set("rapid.checks", strconv.Itoa(n)); err != nil {
		t.Fatal(err)
	}
	rapid.Check(t, property)
}

// tester has the methods that testing.T and rapid.T share.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
	Logf(format string, args ...any)
}

// sampled reports whether long tests run on a sample. .ci/run runs them in full.
func sampled() bool { return !testenv.Full() }
