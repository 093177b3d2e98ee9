package agentconfig

import (
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// RecorderLimits limit the history on an agent's disk.
type RecorderLimits struct {
	// RecorderBytesMax limits the flight recorder, from 4 MiB to 64 GiB. The oldest events are
	// deleted. 0 disables the recorder.
	RecorderBytesMax setting.Size `mapstructure:"recorder-bytes-max" role:"cell" range:"0,4MiB..64GiB"`
	// RecorderRetention is how long the flight recorder keeps events.
	RecorderRetention time.Duration `mapstructure:"recorder-retention" role:"cell" range:"1h..400d"`
	// CostBytesMax limits the hourly cost records, from 4 MiB to 64 GiB. The oldest hour is
	// deleted. The default holds the whole retention for about 10,000 continuously active tenants.
	// 0 disables the records.
	CostBytesMax setting.Size `mapstructure:"cost-bytes-max" role:"cell" range:"0,4MiB..64GiB"`
	// CostRetention is how long cost records and the control plane's copies of them are kept. The
	// default keeps the previous month until the current one ends.
	CostRetention time.Duration `mapstructure:"cost-retention" role:"cell" range:"1h..400d"`
	// CostCopiesBytesMax limits the control plane's copies of all cells' cost records, from 4 MiB to
	// 1 TiB. Hours that a cell still has are evicted first. The default holds 62 days for about
	// 30,000 continuously active tenants. Copying pauses while the disk has less than 512 MiB above
	// disk-free-min.
	CostCopiesBytesMax setting.Size `mapstructure:"cost-copies-bytes-max" role:"control" range:"4MiB..1TiB"`
}
