package mover

import (
	"flag"
	"os"
	"testing"
)

// seed makes property tests reproducible. Use -rapid.seed to try other cases.
const seed = "20261130"

func TestMain(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("rapid.seed"); f.Value.String() == f.DefValue {
		if err := f.Value.Set(seed); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
