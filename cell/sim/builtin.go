package sim

import (
	"embed"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell"
)

//go:embed scenarios
var scenarios embed.FS

// Builtins lists the names of the scenarios that come with the simulator: published workloads whose
// figures are known.
func Builtins() []string {
	return []string{
		"quiet-and-bulk-100ms", "quiet-and-bulk-500ms", "three-hundred", "three-hundred-weighted",
		"nine-hundred-tickets",
		"reservation-and-borrow", "two-million-export", "masked-percentile",
		"caps-one-flood", "caps-two-floods", "caps-four-floods", "caps-busier-neighbors",
	}
}

// BuiltinSeeded returns one of [Builtins], with a seed as in [LoadSeeded]. It returns a
// *cell.FieldError for any other name.
func BuiltinSeeded(name string, seed *uint64) (*Scenario, error) {
	text, err := BuiltinText(name)
	if err != nil {
		return nil, err
	}
	open := func(file string) (io.ReadCloser, error) { return scenarios.Open("scenarios/" + file) }
	return LoadSeeded(name, text, open, seed)
}

// BuiltinText returns the YAML of one of [Builtins], as a template for a custom scenario. It
// returns a *cell.FieldError for any other name.
func BuiltinText(name string) ([]byte, error) {
	text, err := scenarios.ReadFile("scenarios/" + name + ".yaml")
	if err != nil {
		return nil, cell.Invalidf("scenario",
			"use "+strings.Join(Builtins(), ", ")+", or a file",
			"%.60q is not a built-in scenario", name)
	}
	return text, nil
}

// BuiltinSummary returns the summary line of one of [Builtins] without generating its jobs, or ""
// for any other name.
func BuiltinSummary(name string) string {
	text, err := BuiltinText(name)
	if err != nil {
		return ""
	}
	var head struct{ Summary string }
	if err := yaml.Unmarshal(text, &head); err != nil {
		return ""
	}
	return head.Summary
}
