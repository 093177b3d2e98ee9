package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/placement/fleet"
)

// Fleet configures the assignment of floating workers to cells.
type Fleet struct {
	// Interval is the time between a worker's requests for its cell, from 1s to 5m. A cell must be
	// short of workers for two intervals before one moves.
	Interval time.Duration `mapstructure:"interval" range:"1s..5m"`
	// MovesPercent limits the busy workers that change cells in six intervals. Further moves wait.
	// Three may always move, and so may those that bring protected slots or follow a migration.
	MovesPercent int `mapstructure:"moves-percent" range:"1..100"`
	// ReplacePercent limits the workers that a cell receives in six intervals after some of its
	// workers have crashed. Further workers go to other cells.
	ReplacePercent int `mapstructure:"replace-percent" range:"1..100"`
	// WorkersMax limits the floating workers. Further workers get a cell from their gateway and
	// never move.
	WorkersMax int `mapstructure:"workers-max" range:"1..1000000"`
	// PoolsMax is the same limit for distinct combinations of operations, classes and labels.
	PoolsMax int `mapstructure:"pools-max" range:"1..4096"`
}

func defaultFleet() Fleet { return Fleet(fleet.DefaultConfig()) }
