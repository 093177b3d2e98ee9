package engine_test

import (
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

// sampled reports whether long tests run on a sample. .ci/run runs them in full.
func sampled() bool { return !testenv.Full() }
