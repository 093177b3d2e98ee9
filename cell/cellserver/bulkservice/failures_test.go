package bulkservice

import (
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

func TestProgramsFailuresAreGroupedByException(t *testing.T) {
	const traceback = "Traceback (most recent call last):\n  File \"a.py\", line 3\n"
	for text, want := range map[string]string{
		"exit status 1: " + traceback + "KeyError: 'x'":             "KeyError: <text>",
		"exit status 1: starting\n" + traceback + "IndexError: 7\n": "IndexError: <n>",
		"exit status 3: no space":                                   "exit status 3: no space",
	} {
		got := failurePattern(&engine.Job{Progress: &engine.Progress{Error: text}})
		if got != want {
			t.Errorf("%q has the pattern %q, want %q", text, got, want)
		}
	}
}
