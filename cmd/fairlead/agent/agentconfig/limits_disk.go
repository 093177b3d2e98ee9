package agentconfig

import "github.com/fairlead/fairlead/cmd/fairlead/config/setting"

// DiskLimits keep space free on a log's disk.
type DiskLimits struct {
	// DiskFreeMin is the free disk space, beyond the log's own reserve, below which a cell rejects
	// submissions with 503. It still accepts outcomes.
	DiskFreeMin setting.Size `mapstructure:"disk-free-min" role:"cell" range:"0..1024TiB" cell:"DiskFreeMin"`
}
