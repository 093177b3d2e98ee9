package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/placement/fleet"
)

// Fleet configures the assignment of floating workers to cells.
type Fleet struct {
	// Interval is the time between a worker's requests for its cell, from 1s to 5m. A cell must be
	// short of workers for two intervals before one moves.
	Interval time.Duration `mapstructure:"interval"`
	// MovesPercent limits the busy workers that change cells in six intervals. Further moves wait.
	// Three may always move, and so may those that bring protected slots or follow a migration.
	MovesPercent int `mapstructure:"moves-percent"`
	// ReplacePercent limits the workers that a cell receives in six intervals after some of its
	// workers have crashed. Further workers go to other cells.
	ReplacePercent int `mapstructure:"replace-percent"`
	// WorkersMax limits the floating workers. Further workers get a cell from their gateway and
	// never move.
	WorkersMax int `mapstructure:"workers-max"`
	// PoolsMax is the same limit for distinct combinations of operations, classes and labels.
	PoolsMax int `mapstructure:"pools-max"`
}

func (f Fleet) validate() (faults []setting.Fault) {
	if f == (Fleet{}) { // the control plane then uses its defaults
		return nil
	}
	const intervalMin, intervalMax = time.Second, 5 * time.Minute
	if f.Interval < intervalMin || f.Interval > intervalMax {
		faults = append(faults, setting.Faultf("agent.fleet.interval", "give a duration in that range",
			"is %v, outside %v to %v", f.Interval, intervalMin, intervalMax))
	}
	for _, n := range []struct {
		key         string
		value, most int
	}{
		{"moves-percent", f.MovesPercent, 100},
		{"replace-percent", f.ReplacePercent, 100},
		{"workers-max", f.WorkersMax, 1_000_000},
		{"pools-max", f.PoolsMax, 4096},
	} {
		if n.value < 1 || n.value > n.most {
			faults = append(faults, setting.Faultf("agent.fleet."+n.key, "give a number in that range",
				"is %d, outside 1 to %d", n.value, n.most))
		}
	}
	return faults
}

func defaultFleet() Fleet { return Fleet(fleet.DefaultConfig()) }
