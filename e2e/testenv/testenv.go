// Package testenv holds the switches that all tests share. It imports nothing from the project, so
// the tests of pure packages may use it too.
package testenv

import (
	"flag"
	"os"
)

// FullVariable is the environment variable that makes long tests run in full.
const FullVariable = "FAIRLEAD_FULL"

// Full reports whether long tests should run in full, as in CI, instead of on a sample.
func Full() bool { return os.Getenv(FullVariable) != "" }

// Brief reports whether generated tests should try fewer seeds. .ci/run asks for that, unless it is
// given --thorough.
func Brief() bool { return os.Getenv("FAIRLEAD_BRIEF") != "" }

var rewrite = flag.Bool("rewrite", false,
	"rewrite golden files; those of stored formats are only added to, never changed")

// Rewrite reports whether tests should update their golden files instead of comparing with them.
func Rewrite() bool { return *rewrite }
