package gateway

import (
	"flag"
	"os"
	"testing"
)

// seed makes property tests reproducible. Use -rapid.seed to try other cases.
const seed = "20261130"

func TestMain(m *testing.M) {
	// These tests mostly wait, so more run at once than there are cores. -parallel overrides it.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	flag.Parse()
	if f := flag.Lookup("rapid.seed"); f.Value.String() == f.DefValue {
		if err := f.Value.Set(seed); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
