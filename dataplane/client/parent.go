package client

import (
	"context"
	"os"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
)

// parentID returns the job whose handler submits j, so that the server keeps j's idempotency key
// for as long as that job can be retried. It is empty if the caller has given no key.
func (j *Job) parentID(ctx context.Context) string {
	if j.IdempotencyKey == "" {
		return ""
	}

	id, inHandler := ctx.Value(sdkrpc.ParentJobKey{}).(string)
	if !inHandler {
		id = os.Getenv(cell.EnvJobID)
	}
	return cell.ParentJobID(id)
}
