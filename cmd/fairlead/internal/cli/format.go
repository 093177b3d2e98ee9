package cli

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// Output formats that only some commands support.
const (
	FormatCSV = "csv"
	FormatSVG = "svg"
)

// FormatFlag overrides the global -o flag for commands that support additional formats and have no
// names to print, such as simulations.
type FormatFlag struct{ EnumValue }

// NewFormatFlag returns a flag that accepts table, wide, json, yaml and more.
func NewFormatFlag(more ...string) *FormatFlag {
	valid := []string{
		string(output.FormatTable), string(output.FormatWide), string(output.FormatJSON), string(output.FormatYAML),
	}
	return &FormatFlag{EnumValue{Value: string(output.FormatTable), Valid: append(valid, more...)}}
}

// Add adds the flags to cmd.
func (f *FormatFlag) Add(cmd *cobra.Command) {
	cmd.Flags().VarP(f, "output", "o", "output `format`: "+CommaList(f.Valid))
}

// Resolve returns the format to use. The flag takes precedence over the file's extension, and the
// extension over the configuration.
func (f *FormatFlag) Resolve(cmd *cobra.Command, file, configured string) (string, error) {
	if cmd.Flags().Changed("output") {
		return f.Value, nil
	}
	if byName := FormatOf(file, f.Valid); byName != "" {
		return byName, nil
	}
	if err := f.Set(configured); err != nil {
		return "", failure.Usagef("use "+CommaList(f.Valid), "%s does not support -o %s",
			cmd.CommandPath(), configured)
	}
	return f.Value, nil
}

// FormatOf returns the format implied by a file's extension, or "" if that is not a valid one.
func FormatOf(file string, valid []string) string {
	ext := strings.TrimPrefix(strings.ToLower(filepath.Ext(file)), ".")
	if ext == "yml" {
		ext = string(output.FormatYAML)
	}
	if slices.Contains(valid, ext) {
		return ext
	}
	return ""
}

// BaseName strips a file's directory and format extensions. The result names the workload in tables
// and chart files.
func BaseName(file string) string {
	name := filepath.Base(file)
	// .gz is the outermost extension.
	for _, ext := range []string{".gz", ".yaml", ".yml", ".csv", ".jsonl", ".swf"} {
		if short := len(name) - len(ext); short > 0 && strings.EqualFold(name[short:], ext) {
			name = name[:short]
		}
	}
	return name
}
