package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// BulkLimits are the fields of [cellserver.BulkLimits].
type BulkLimits struct {
	// BulkRate limits the jobs per second that all bulk operations in a cell change. Operations
	// take turns. A lower rate disturbs other tenants less.
	BulkRate int64 `mapstructure:"bulk-rate" role:"cell" range:"1..1000000" cell:"Bulk.Rate"`
	// BulksRunningMax limits a tenant's running bulk operations. Further ones get 429.
	BulksRunningMax int `mapstructure:"bulks-running-max" role:"cell" range:"1..100" cell:"Bulk.RunningMax"`
	// BulksKeptMax limits the bulk operations listed for a tenant. The oldest finished one is
	// dropped.
	BulksKeptMax int `mapstructure:"bulks-kept-max" role:"cell" cell:"Bulk.KeptMax"`
	// BulkRetention is how long a finished bulk operation stays listed.
	BulkRetention time.Duration `mapstructure:"bulk-retention" role:"cell" range:"1m..30d" cell:"Bulk.Retention"`
}

func (b BulkLimits) check(c *setting.Checker) {
	setting.Within(c, "bulks-kept-max", b.BulksKeptMax, b.BulksRunningMax, 500,
		"give at least bulks-running-max")
}
