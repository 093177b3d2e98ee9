package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// MeasureLimits configure the statistics of a cell's leader.
type MeasureLimits struct {
	// Measures enables statistics, SLOs, the breakdown of waits and their metrics.
	Measures bool `mapstructure:"measures" role:"cell"`
	// MeasureDetailBytes is the memory that busy tenants share for detailed statistics, capped at
	// 5% of the memory limit. At the limit, the largest histories lose precision first. SLO results
	// are unaffected.
	MeasureDetailBytes setting.Size `mapstructure:"measure-detail-bytes" role:"cell" range:"0..16GiB" cell:"Leader.Measure.DetailBytes"`
	// ObjectivePeriod is the period over which an SLO is met or missed, from 1 second to 24 hours.
	ObjectivePeriod time.Duration `mapstructure:"objective-period" role:"cell" cell:"Leader.Measure.Period"`
	// ObjectiveInteractive is the default SLO of the interactive class.
	ObjectiveInteractive string `mapstructure:"objective-interactive" role:"cell"`
	// ObjectiveBatch is the default SLO of the batch class.
	ObjectiveBatch string `mapstructure:"objective-batch" role:"cell"`
}

func (m MeasureLimits) check(c *setting.Checker) {
	setting.Within(c, "objective-period", m.ObjectivePeriod, measure.PeriodMin, measure.PeriodMax,
		"give a duration such as 1h")
	c.Parsed(tenancy.ParseObjective("objective-interactive", m.ObjectiveInteractive))
	c.Parsed(tenancy.ParseObjective("objective-batch", m.ObjectiveBatch))
}
