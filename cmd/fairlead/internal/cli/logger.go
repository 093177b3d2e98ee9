package cli

import (
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// LevelOf parses a log level that has already been validated.
func LevelOf(level string) slog.Level {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		panic(fmt.Sprintf("log level %q was not checked: %v", level, err))
	}
	return l
}

// NewLogger returns a logger in a validated format. Callers pass standard error, because standard
// output is reserved for data.
func NewLogger(to io.Writer, level slog.Leveler, format string) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if format == setting.DefaultLogFormat {
		return slog.New(slog.NewTextHandler(to, opts))
	}
	return slog.New(slog.NewJSONHandler(to, opts))
}

// AddLogFlags adds flags for the log-level and log-format keys of a configuration section.
func AddLogFlags(cmd *cobra.Command, section string) {
	f, levels, formats := cmd.Flags(), setting.LogLevels(), setting.LogFormats()
	f.Var(NewEnum(setting.DefaultLogLevel, levels), "log-level",
		"minimum log `level`: "+CommaList(levels))
	f.Var(NewEnum(setting.DefaultLogFormat, formats), "log-format", "log `format`: "+CommaList(formats))
	BindSection(f, section, "log-level", "log-format")
}
