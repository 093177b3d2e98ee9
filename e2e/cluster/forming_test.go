package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// startBeforeTheCell starts a cluster whose three cell agents run before their cell is created.
func startBeforeTheCell(t *testing.T) *healingCluster {
	t.Helper()
	c := harness.NewCluster(t, harness.ClusterConfig{Control: 1, Cells: map[string]int{pool: 3}})
	for _, a := range c.Agents("") {
		a.Launch()
	}
	c.Bootstrap()

	w := &healingCluster{c, t, c.Conn("admin")}
	w.awaitRegistrations()
	return w
}

// awaitRegistrations waits until the cell's agents are registered, and then lets them repeat that.
func (w *healingCluster) awaitRegistrations() {
	w.t.Helper()
	for _, a := range w.Replicas(pool) {
		harness.EventuallySucceeds(w.t, healTimeout, a.Name+" has registered", func() error {
			out, err := w.TryCLI(nil, "cluster", "get")
			if err == nil && !strings.Contains(out, a.Name) {
				err = fmt.Errorf("it is not in %s", out)
			}
			return err
		})
	}
	harness.Pause(w.t, 6*time.Second)
}

// createWithASlowVoter creates the cell while one agent is paused, and checks that the agent stays
// a voter.
func (w *healingCluster) createWithASlowVoter() {
	w.t.Helper()
	slow := w.Replicas(pool)[2]
	slow.Process.Pause()
	w.Populate()
	harness.Pause(w.t, 8*time.Second) // the healer examines the cell several times

	_, resp, err := launch.Leader(w.t.Context(), w.admin, pool, callTimeout)
	peers := resp.GetPeers()
	if err != nil || len(peers) != 3 || slices.ContainsFunc(peers, rejoinedPeer) {
		w.t.Fatalf("the cell has %v, want its three initial voters: %v", peers, err)
	}

	slow.Process.Resume()
	w.awaitVoters(pool, func(p *fairleadv1.Peer) bool { return !rejoinedPeer(p) })
}

// healLostDisk restarts a replica with an empty disk, and waits until it votes as a new member.
func (w *healingCluster) healLostDisk() {
	w.t.Helper()
	w.awaitReplication(pool)
	wiped := w.Replicas(pool)[0]
	w.destroy(wiped)
	wiped.Launch()
	w.awaitVoters(pool, func(p *fairleadv1.Peer) bool {
		return rejoinedPeer(p) == (p.GetName() == wiped.Name)
	})
}

func TestNewCellKeepsASlowVoter(t *testing.T) { simulated.Run(t, testNewCellKeepsASlowVoter) }

func testNewCellKeepsASlowVoter(t *testing.T) {
	harness.NeedSignals(t)
	w := startBeforeTheCell(t)
	w.createWithASlowVoter()
	w.healLostDisk()

	// A second cell of the same name gets the same treatment.
	for _, a := range w.Replicas(pool) {
		w.destroy(a)
	}
	harness.EventuallySucceeds(t, healTimeout, "the cell is deleted", func() error {
		_, err := w.TryCLI(nil, "cell", "delete", pool, "--yes")
		return err
	})
	for _, a := range w.Replicas(pool) {
		a.Launch()
	}
	w.awaitRegistrations()
	w.createWithASlowVoter()
	w.healLostDisk()
}

// The agents of a deleted cell keep their logs, and a new cell of that name takes them over.
func TestDiskLostBetweenTwoCellsHeals(t *testing.T) {
	simulated.Run(t, testDiskLostBetweenTwoCellsHeals)
}

func testDiskLostBetweenTwoCellsHeals(t *testing.T) {
	w := startBeforeTheCell(t)
	w.Populate()
	w.awaitReplication(pool)

	wiped := w.Replicas(pool)[0]
	w.destroy(wiped)
	w.CLI(nil, "cell", "delete", pool, "--yes")
	wiped.Launch()
	w.awaitRegistrations()

	w.Populate()
	w.awaitVoters(pool, anyPeer)
}

// Until the restore, the new control plane does not know the cell, which goes on serving.
func TestDiskLostWithTheControlPlaneHeals(t *testing.T) {
	simulated.Run(t, testDiskLostWithTheControlPlaneHeals)
}

func testDiskLostWithTheControlPlaneHeals(t *testing.T) {
	c, admin := startBackedUp(t, 3)
	w := &healingCluster{c, t, c.Conn("admin")}
	w.awaitReplication(pool)

	wiped := w.Replicas(pool)[0]
	loseDisks(t, c, append(c.Agents(launch.RoleControl), wiped))
	c.Bootstrap()
	w.awaitRegistrations()
	runAdmin(t, admin, "backup restore --resume --all --yes", "Restored the control plane", succeeded)

	w.awaitVoters(pool, func(p *fairleadv1.Peer) bool {
		return rejoinedPeer(p) == (p.GetName() == wiped.Name)
	})
	wantServed(t, c.Client("acme"), backedUpJobs)
}
