package launch

import (
	"context"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// Until calls try, pausing for interval in between, until it returns nil. After timeout it returns
// try's last error, wrapped. If ctx ends first, it returns the cause.
func Until(
	ctx context.Context, timeout, interval time.Duration, try func(context.Context) error,
) error {
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := try(bounded)
		switch {
		case err == nil:
			return nil
		case client.Pause(bounded, interval) == nil:
		case ctx.Err() != nil:
			return context.Cause(ctx)
		default:
			return fmt.Errorf("after %v: %w", timeout, err)
		}
	}
}
