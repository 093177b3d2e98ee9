package cluster

import (
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// dial opens a connection that is closed when the test ends.
func dial(tb testing.TB, cfg client.Config) *client.Conn {
	tb.Helper()
	conn, err := client.Dial(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(conn.Close)
	return conn
}

// dialCell connects with the named API key, and directs calls to one cell.
func dialCell(tb testing.TB, c *harness.Cluster, key, cellName string) *client.Conn {
	tb.Helper()
	cfg := c.ClientConfig(key)
	cfg.Cell = cellName
	return dial(tb, cfg)
}

func dialJobs(tb testing.TB, cfg client.Config) fairleadv1connect.JobServiceClient {
	tb.Helper()
	conn := dial(tb, cfg)
	return fairleadv1connect.NewJobServiceClient(conn.HTTP, conn.URL, conn.Options...)
}

func dialWorkers(
	tb testing.TB, c *harness.Cluster, cellName string,
) fairleadv1connect.WorkerServiceClient {
	tb.Helper()
	conn := dialCell(tb, c, "worker", cellName)
	return fairleadv1connect.NewWorkerServiceClient(conn.HTTP, conn.URL, conn.Options...)
}
