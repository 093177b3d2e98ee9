package tally_test

import (
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestMain(m *testing.M) {
	testenv.FixSeed()
	m.Run()
}
