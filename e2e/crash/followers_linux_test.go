package crash

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// moveToSmallDisk restarts an agent with its directory on a disk of its own.
func moveToSmallDisk(t *testing.T, c *harness.Cluster, a *harness.Agent) {
	t.Helper()
	disk, dir := smallDisk(t, "256m"), c.Dir(a.Name)
	a.Process.Kill()
	if err := os.CopyFS(disk, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount(disk, dir, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		a.Process.Kill()
		_ = syscall.Unmount(dir, syscall.MNT_DETACH)
	})
	a.Launch()
	a.Healthy()
}

func TestFollowersWithFullDisksStopSubmissions(t *testing.T) {
	testenv.NeedFull(t, "it starts a cluster")
	const pool = "pool"
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 3}, Tenants: []string{"acme"},
	})
	leader := c.MustLead(pool)
	var names, fillers []string
	for _, a := range c.Replicas(pool) {
		if a != leader {
			moveToSmallDisk(t, c, a)
			names = append(names, a.Name)
			fillers = append(fillers, takeFreeSpace(t, c.Dir(a.Name)))
		}
	}
	acme := c.Conn("acme")
	jobs := fairleadv1connect.NewJobServiceClient(acme.HTTP, acme.URL, acme.Options...)
	submit := func() error {
		_, err := jobs.Submit(t.Context(), &pb.SubmitRequest{Job: &pb.JobSpec{Operation: "op"}})
		return err
	}

	harness.Eventually(t, time.Minute, "the cell rejects jobs", func() bool {
		return rejection.From(submit()).GetLimit() == "disk_free_bytes_min"
	})
	admin := c.ClientConfig("admin")
	env := []string{
		"FAIRLEAD_ADDR=" + admin.Addr, "FAIRLEAD_TOKEN=" + string(admin.Token),
		"FAIRLEAD_CA_FILE=" + c.CAFile(),
	}
	harness.Eventually(t, time.Minute, "the status names the replicas", func() bool {
		status, _ := c.TryCLI(env, "status")
		return strings.Contains(status, "the disk is full on "+strings.Join(names, ", "))
	})

	for _, path := range fillers {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	harness.Eventually(t, time.Minute, "the cell accepts jobs", func() bool { return submit() == nil })
}
