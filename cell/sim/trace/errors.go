package trace

import (
	"errors"
	"fmt"

	"github.com/fairlead/fairlead/cell"
)

// SyntaxError is returned for a malformed trace. No part of the trace is used.
type SyntaxError struct {
	Form    Form
	Line    int    // from 1
	Column  int    // the error's position in bytes, from 1; 0 for the whole line
	Field   string // the column's name, where there is one
	Problem string
	Remedy  string
	// Columns suggests arguments for [ParseColumn] when the header is not recognized.
	Columns []string
}

func (e *SyntaxError) Error() string {
	at := fmt.Sprintf("line %d", e.Line)
	if e.Column > 0 {
		at += fmt.Sprintf(", column %d", e.Column)
	}
	if e.Field != "" {
		at += ": " + e.Field
	}
	return fmt.Sprintf("%s: %s: %s", at, e.Problem, e.Remedy)
}

// problem is a field error without a position.
type problem struct{ problem, remedy string }

func (p *problem) Error() string { return p.problem + ": " + p.remedy }

func wrong(remedy, format string, args ...any) error {
	return &problem{problem: fmt.Sprintf(format, args...), remedy: remedy}
}

// at adds a position to a field error.
func at(form Form, line, column int, field string, err error) error {
	p := placed(err)
	return &SyntaxError{
		Form: form, Line: line, Column: column, Field: field, Problem: p.problem, Remedy: p.remedy,
	}
}

// placed converts an error to a problem. A *cell.FieldError keeps its wording.
func placed(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	if f, ok := errors.AsType[*cell.FieldError](err); ok {
		return &problem{f.Problem, f.Remedy}
	}
	return &problem{err.Error(), "see the trace format in fairlead sim run --help"}
}
