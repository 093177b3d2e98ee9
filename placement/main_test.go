package placement_test

import (
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

// seeds returns the number of seeds to try: n in a full run, and a third of that otherwise.
func seeds(n uint64) uint64 { return testenv.Size(n/3, n) }
