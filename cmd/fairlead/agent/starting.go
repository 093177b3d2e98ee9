package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// slowStartInterval is how often a slow start is logged.
const slowStartInterval = 10 * time.Second

// logSlowStart logs periodically until the returned function is called. A start has no timeout,
// because accepted jobs must be read however long that takes, and another attempt would take just
// as long.
func logSlowStart(ctx context.Context, logger *slog.Logger, dir string) (started func()) {
	var logging background
	began := time.Now()
	logging.start(ctx, func(ctx context.Context) {
		for client.Pause(ctx, slowStartInterval) == nil {
			logger.Info("still starting: reading snapshots and logs",
				"dir", dir, "for", time.Since(began).Round(time.Second))
		}
	})
	return logging.end
}
