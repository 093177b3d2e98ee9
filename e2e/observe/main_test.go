package observe

import (
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m, nil)) }
