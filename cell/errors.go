package cell

import (
	"fmt"
	"time"
)

// FieldError is returned for invalid input. The call had no effect, and retrying with the same
// input will not help.
type FieldError struct {
	Field   string // the path of the field, such as job.cost
	Problem string // the problem, with the value and the limit
	Remedy  string // how to fix it
}

// Invalidf returns a *[FieldError] whose problem is formatted as by [fmt.Sprintf].
func Invalidf(field, remedy, format string, args ...any) error {
	problem := fmt.Sprintf(format, args...)
	return &FieldError{Field: field, Problem: problem, Remedy: remedy}
}

func (e *FieldError) Error() string {
	return fmt.Sprintf("%s %s: %s", e.Field, e.Problem, e.Remedy)
}

// Scope is the level at which a limit applies.
type Scope string

// The scopes of limits. Lane and tenant limits are the caller's own; cell limits are shared by all
// tenants.
const (
	ScopeLane   Scope = "lane"
	ScopeTenant Scope = "tenant"
	ScopeCell   Scope = "cell"
)

// LimitError is returned when a limit rejects a call. The call had no effect, and may succeed
// later.
type LimitError struct {
	Limit      string // the limit's name, such as backlog_jobs_max
	Scope      Scope
	Value      int64         // the value that the call would have reached
	Bound      int64         // the maximum allowed
	RetryAfter time.Duration // when a retry may succeed
	Remedy     string        // an alternative to retrying
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("%s of the %s would be %d, but the limit is %d: %s",
		e.Limit, e.Scope, e.Value, e.Bound, e.Remedy)
}
