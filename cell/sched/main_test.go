package sched

import (
	"flag"
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestMain(m *testing.M) {
	if !testenv.Full() {
		// Each case of TestModel is expensive. The command line overrides this default.
		if err := flag.Set("rapid.checks", "5"); err != nil {
			panic(err)
		}
	}
	os.Exit(testenv.Run(m))
}
