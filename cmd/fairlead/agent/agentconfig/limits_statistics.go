package agentconfig

import (
	"cmp"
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
	MeasureDetailBytes setting.Size `mapstructure:"measure-detail-bytes" role:"cell" range:"0..16GiB"`
	// ObjectivePeriod is the period over which an SLO is met or missed, from 1 second to 24 hours.
	ObjectivePeriod time.Duration `mapstructure:"objective-period" role:"cell"`
	// ObjectiveInteractive is the default SLO of the interactive class.
	ObjectiveInteractive string `mapstructure:"objective-interactive" role:"cell"`
	// ObjectiveBatch is the default SLO of the batch class.
	ObjectiveBatch string `mapstructure:"objective-batch" role:"cell"`
}

// DefaultMeasureLimits returns the defaults.
func DefaultMeasureLimits() MeasureLimits {
	d := measure.DefaultConfig()
	return MeasureLimits{
		Measures: true, MeasureDetailBytes: setting.Size(d.DetailBytes), ObjectivePeriod: d.Period,
		ObjectiveInteractive: d.Objectives[0].String(), ObjectiveBatch: d.Objectives[1].String(),
	}
}

// Config converts validated limits to the cell's configuration.
func (m MeasureLimits) Config() measure.Config {
	cfg := measure.DefaultConfig()
	cfg.Off, cfg.Period, cfg.DetailBytes = !m.Measures, m.ObjectivePeriod, int64(m.MeasureDetailBytes)
	for i, text := range []string{m.ObjectiveInteractive, m.ObjectiveBatch} {
		o, _ := tenancy.ParseObjective("", text)
		cfg.Objectives[i] = cmp.Or(o, cfg.Objectives[i])
	}
	return cfg
}

func (m MeasureLimits) check(c *setting.Checker) {
	setting.Within(c, "objective-period", m.ObjectivePeriod, measure.PeriodMin, measure.PeriodMax,
		"give a duration such as 1h")
	c.Parsed(tenancy.ParseObjective("objective-interactive", m.ObjectiveInteractive))
	c.Parsed(tenancy.ParseObjective("objective-batch", m.ObjectiveBatch))
}
