package setting

// The logging defaults.
const (
	DefaultLogLevel  = "info"
	DefaultLogFormat = "text"
)

// LogLevels lists the log levels.
func LogLevels() []string { return []string{"debug", "info", "warn", "error"} }

// LogFormats lists the log formats.
func LogFormats() []string { return []string{"text", "json"} }

// Log checks a section's log-level and log-format.
func (c *Checker) Log(level, format string) {
	c.OneOf("log-level", level, LogLevels())
	c.OneOf("log-format", format, LogFormats())
}
