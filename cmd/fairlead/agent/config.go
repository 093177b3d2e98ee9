package agent

import (
	"log/slog"

	"go.opentelemetry.io/otel/trace"

	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/dump"
)

// Config configures a process. It is all that fairlead dev needs.
type Config struct {
	// Common holds the operator's settings. Its limits override those in Leader.
	agentconfig.Common
	// Dir is the state directory. It is required, and is created if it is missing.
	Dir string
	// Listen is the API's address and port. It is required. Port 0 selects a free port.
	Listen string
	// Objects are applied as a manifest at every start.
	Objects []policy.Object
	// SampleTenants are created if they are missing, each with an API key.
	SampleTenants []string
	// Version is the binary's version, for display.
	Version string
	// Leader configures scheduling and charging. The default is leader.DefaultConfig.
	Leader leader.Config
	// Tracer records the spans of traced jobs and requests. Nil turns tracing off.
	Tracer trace.Tracer
	// Logger receives all log output. The default is slog.Default.
	Logger *slog.Logger
	// Dump supplies the process's part of a debug bundle. If it is nil, that part has only
	// profiles.
	Dump *dump.Process
	// System replaces the operating system, unless it is nil. Such an agent shares its process with
	// others, so it neither tunes the garbage collector nor measures its memory.
	System System
}

// DefaultConfig returns the defaults for a state directory and an address.
func DefaultConfig(dir, listen string) Config {
	return Config{
		Dir: dir, Listen: listen, Version: "unknown", Leader: leader.DefaultConfig(),
		Limits: agentconfig.DefaultLimits(), Logger: slog.Default(),
	}
}

// These name the cell of a single process, and the voters of its two logs. They are stored, so they
// must not change.
const (
	cellName       = "cell-1"
	localCellID    = cellName + "-1"
	localControlID = "control-1"
)
