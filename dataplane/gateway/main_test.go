package gateway

import (
	"flag"
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestMain(m *testing.M) {
	// These tests mostly wait, so more run at once than there are cores. -parallel overrides it.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(testenv.Run(m))
}
