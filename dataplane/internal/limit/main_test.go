package limit

import (
	"flag"
	"os"
	"testing"
)

// seed makes the generated cases the same on every machine. Pass -rapid.seed for new ones.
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
