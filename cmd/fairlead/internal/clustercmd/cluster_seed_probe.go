package clustercmd

import (
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// This file checks that a seeded cluster is ready. A gateway lists every call that it rejects in
// fairlead status, so the checks avoid calls that it is likely to reject.

// keySettleTime is ample for a healthy gateway to learn a new API key. A slower one is asked again.
const keySettleTime = 500 * time.Millisecond

// awaitGateway waits while the gateway is starting. It ignores other failures, because a proxy may
// not forward the health check, and the next call explains them better.
func (seed *seeder) awaitGateway(ctx context.Context) error {
	conn := seed.session.Conn
	err := seed.retry(ctx, "reach a serving gateway", func(ctx context.Context) error {
		err := cli.Probe(ctx, conn.HTTP, conn.URL)
		unhealthy, responded := errors.AsType[*cli.UnhealthyError](err)
		if !cli.Transient(err) || (responded && !unhealthy.Unavailable()) {
			return nil
		}
		return err
	})
	if err == nil {
		// The admin API key may be as new as the cluster. The next call reports a timeout.
		_ = client.Pause(ctx, keySettleTime)
	}
	return err
}

// awaitKeys waits until all seeded API keys work.
func (seed *seeder) awaitKeys(ctx context.Context) error {
	if slices.ContainsFunc(seed.done, func(s seeded) bool { return s.State == "new" }) {
		_ = client.Pause(ctx, keySettleTime) // the next call reports a timeout
	}

	for _, s := range seed.done {
		if s.Kind != "key" {
			continue
		}
		if err := seed.awaitKey(ctx, s.File, s.Name != workerKeyName); err != nil {
			return err
		}
	}
	return nil
}

// awaitKey waits until the gateway knows the API key and, for a tenant's key, until the tenant's
// cell serves it.
func (seed *seeder) awaitKey(ctx context.Context, path string, ofTenant bool) error {
	secret, err := cli.ReadToken(path)
	if err != nil {
		return err
	}

	id := seed.session.Target
	id.Token, id.KeyName = secret, "the API key in "+path
	s, err := seed.session.DialTarget(seed.session.Config, id)
	if err != nil {
		return err
	}
	defer s.Conn.Close()

	return seed.retry(ctx, "use the API key in "+path, func(ctx context.Context) (err error) {
		if ofTenant {
			_, err = s.Jobs.ListJobs(ctx, &pb.ListJobsRequest{PageSize: 1})
		} else {
			fleet := rpc.NewFleetServiceClient(s.Conn.HTTP, s.Conn.URL, s.Conn.Options...)
			_, err = fleet.Assign(ctx, &pb.AssignRequest{})
		}

		if !ofTenant && (connect.CodeOf(err) == connect.CodeInvalidArgument || cli.Denied(err)) {
			return nil // the gateway knows the key, and the empty request has added no worker
		}

		// Gateways learn of a new key after a short delay.
		if connect.CodeOf(err) == connect.CodeUnauthenticated {
			err = cli.NotYetError("the cluster does not know this API key: if it belongs to " +
				"another cluster, remove the file and seed again")
		}
		return err
	})
}
