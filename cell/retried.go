package cell

import "strings"

// Sidekiq and Celery retry a failed run as a new job. The job of the failed run succeeds, and keeps
// the error. A note at the end of that error explains this to its readers, and distinguishes it
// from the error of an earlier attempt without a new stored field.
const (
	// retriedNote is short enough to survive when the middle of an error is cut out.
	retriedNote = "\nThis run failed, and its framework handles any retry."
	// retriedErrorBytesMax limits the worker's text, whose rest is dropped. Every retry is a job that
	// takes space from its tenant's results, and the framework has logged the whole error.
	retriedErrorBytesMax = 1 << 10
)

// RetriedError returns the error to store for a failed run that its framework retries.
func RetriedError(text string) string {
	// A Python traceback names its exception in the last line, which the note displaces.
	if line := FailureLine(text); !strings.HasPrefix(text, line) {
		text = line + "\n" + text
	}
	return strings.ToValidUTF8(text[:min(len(text), retriedErrorBytesMax)], "") + retriedNote
}

// IsRetriedError reports whether a succeeded job's error came from [RetriedError].
func IsRetriedError(text string) bool { return strings.HasSuffix(text, retriedNote) }
