package reconcile

import (
	"os"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }
