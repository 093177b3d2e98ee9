package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// healTimeout is far longer than any repair takes.
const healTimeout = 3 * time.Minute

// healingCluster is a cluster whose disks the test destroys.
type healingCluster struct {
	*harness.Cluster
	t     *testing.T
	admin *client.Conn
}

func newHealingCluster(t *testing.T, cfg harness.ClusterConfig) *healingCluster {
	t.Helper()
	cfg.Tenants = []string{"acme"}
	cfg.Env = []string{"FAIRLEAD_AGENT_REPLACE_AFTER=5s"}
	c := harness.StartCluster(t, cfg)
	return &healingCluster{c, t, c.Conn("admin")}
}

func (w *healingCluster) destroy(a *harness.Agent) {
	w.t.Helper()
	a.Process.Kill()
	if err := os.RemoveAll(w.Dir(a.Name)); err != nil {
		w.t.Fatal(err)
	}
}

// awaitVoters waits until a group has exactly three responding voters that all satisfy ok.
func (w *healingCluster) awaitVoters(
	cellName string, ok func(*fairleadv1.Peer) bool,
) (peers []*fairleadv1.Peer) {
	w.t.Helper()
	harness.Eventually(w.t, healTimeout, fmt.Sprintf("group %q has three voters", cellName),
		func() bool {
			harness.Pause(w.t, 100*time.Millisecond)
			_, resp, err := launch.Leader(w.t.Context(), w.admin, cellName, callTimeout)
			peers = resp.GetPeers()
			return err == nil &&
				len(peers) == 3 && !slices.ContainsFunc(peers, func(p *fairleadv1.Peer) bool {
				return !p.GetVoter() || p.GetLastContact() == nil ||
					p.GetLastContact().AsDuration() > time.Second ||
					p.GetLastIndex() < resp.GetCommitIndex()-min(resp.GetCommitIndex(), 64) ||
					!ok(p)
			})
		})
	return peers
}

func anyPeer(*fairleadv1.Peer) bool        { return true }
func rejoinedPeer(p *fairleadv1.Peer) bool { return p.GetIncarnation() != "" }

// awaitReplication waits until every replica has reported its log, and has everything that was
// accepted.
func (w *healingCluster) awaitReplication(cellName string) {
	w.t.Helper()
	var last uint64
	for _, p := range w.awaitVoters(cellName, anyPeer) {
		last = max(last, p.GetLastIndex())
		harness.Eventually(w.t, healTimeout, p.GetName()+" has reported its log", func() bool {
			audit, _ := w.TryCLI(nil, "audit", "list", "-o", "json")
			return cellName == "" || strings.Count(audit, `"subject": "`+p.GetName()+`"`) >= 2
		})
	}
	w.awaitVoters(cellName, func(p *fairleadv1.Peer) bool { return p.GetLastIndex() >= last })
}

// replace destroys a replica for good, and waits for a standby to take its place.
func (w *healingCluster) replace(cellName, name string) {
	w.t.Helper()
	began := time.Now()
	w.destroy(w.Agent(name))
	w.awaitVoters(cellName, func(p *fairleadv1.Peer) bool { return p.GetName() != name })
	w.t.Logf("%s was replaced after %v", name, time.Since(began).Round(time.Second/10))
}

// The runbook for one lost disk: the agent restarts empty, or a standby replaces it.
func TestOneLostDiskHeals(t *testing.T) { simulated.Run(t, testOneLostDiskHeals) }

func testOneLostDiskHeals(t *testing.T) {
	w := newHealingCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 3}, Standbys: 1,
	})
	l := startLoad(t, w.Cluster, "acme", pool, 1, 1, 1)
	w.awaitReplication(pool)
	w.replace(pool, w.Replicas(pool)[0].Name)

	// The former standby forgets even its role.
	wiped, before := w.Agent("standby-1"), w.awaitVoters(pool, anyPeer)
	w.destroy(wiped)
	wiped.Launch()
	w.awaitVoters(pool, func(p *fairleadv1.Peer) bool {
		return p.GetName() != wiped.Name || p.GetIncarnation() != before[2].GetIncarnation()
	})
	l.finish(t)
}

func TestCellFromStandbys(t *testing.T) { simulated.Run(t, testCellFromStandbys) }

func testCellFromStandbys(t *testing.T) {
	w := newHealingCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1}, Standbys: 3,
	})
	for _, a := range w.Agents(launch.RoleStandby) {
		a.Healthy()
	}
	w.CLI(nil, "cell", "create", "cell-new", "--from-standby")
	if _, err := w.TryCLI(nil, "cell", "create", "cell-more", "--from-standby"); err == nil ||
		!strings.Contains(err.Error(), "only 0 are running") {
		t.Errorf("a cell without standbys: %v", err)
	}
	w.awaitVoters("cell-new", anyPeer)
}

// loseQuorum is the runbook for two lost disks of three. One lost replica then returns with its old
// log after all, and the other with an empty disk.
func (w *healingCluster) loseQuorum(cellName string, agents []*harness.Agent, flags ...string) {
	t := w.t
	t.Helper()
	job, err := w.Client("acme").Submit(t.Context(), backupJob(0))
	if err != nil {
		t.Fatal(err)
	}
	w.awaitReplication(cellName)
	args := append([]string{"cluster", "recover"}, flags...)
	if _, err := w.TryCLI(nil, append(args, "--yes")...); err == nil ||
		!strings.Contains(err.Error(), "exit status 4") {
		t.Fatalf("a healthy group was not rejected: %v", err)
	}
	agents[1].Process.Kill()
	w.destroy(agents[2])
	harness.Eventually(t, healTimeout, "the survivor has lost its leader", func() bool {
		harness.Pause(t, 250*time.Millisecond)
		_, err := w.TryCLI(nil, args...)
		return err != nil &&
			strings.Contains(err.Error(), "The latest accepted writes may be missing")
	})
	expireCertificates(t, w.Cluster, agents)
	w.Prepare()
	w.CLI(nil, append(args, "--yes")...)
	agents[1].Launch()
	agents[2].Launch()
	w.awaitVoters(cellName, rejoinedPeer)
	kept, _ := filepath.Glob(filepath.Join(w.Dir(agents[1].Name), "*.superseded-*"))
	if len(kept) != 1 {
		t.Errorf("the fenced replica kept %v", kept)
	}
	harness.Eventually(t, healTimeout, "tenants are served and can be created", func() bool {
		again, err := w.Client("acme").Submit(t.Context(), backupJob(0))
		if err == nil && again.ID != job.ID {
			t.Fatalf("job %s was lost", job.ID)
		}
		if err == nil {
			_, err = w.TryCLI(nil, "tenant", "create", "globex")
		}
		return err == nil || strings.Contains(err.Error(), "exists")
	})
}

func TestRecoverACell(t *testing.T) { simulated.Run(t, testRecoverACell) }

func testRecoverACell(t *testing.T) {
	w := newHealingCluster(t, harness.ClusterConfig{Control: 1, Cells: map[string]int{pool: 3}})
	w.loseQuorum(pool, w.Replicas(pool), "--cell", pool)
}

func TestRecoverTheControlPlane(t *testing.T) { simulated.Run(t, testRecoverTheControlPlane) }

func testRecoverTheControlPlane(t *testing.T) {
	w := newHealingCluster(t, harness.ClusterConfig{Cells: map[string]int{pool: 1}})
	agents := w.Agents(launch.RoleControl)
	w.loseQuorum("", agents, "--control", agents[0].API(), "--tls-dir", w.TLSDir(agents[0].Name))
}

func TestEveryAgentIsDestroyedInTurn(t *testing.T) {
	simulated.Run(t, testEveryAgentIsDestroyedInTurn)
}

func testEveryAgentIsDestroyedInTurn(t *testing.T) {
	w := newHealingCluster(t, harness.ClusterConfig{Cells: map[string]int{pool: 3}, Standbys: 6})
	l := startLoad(t, w.Cluster, "acme", pool, 2, 1, 1)
	w.awaitReplication(pool)
	for _, a := range slices.Concat(w.Agents(launch.RoleControl), w.Replicas(pool)) {
		w.replace(a.Cell, a.Name)
	}
	// None of the control agents in the configuration is left.
	for _, name := range []string{"gateway-1", w.awaitVoters(pool, rejoinedPeer)[0].GetName()} {
		w.Agent(name).Process.Kill()
		w.Agent(name).Launch()
		w.Agent(name).Healthy()
	}
	w.awaitVoters("", rejoinedPeer)
	w.CLI(nil, "cluster", "token", "--role", "standby")
	l.finish(t)
}

func TestCertificatesRenewThemselves(t *testing.T) {
	simulated.Run(t, testCertificatesRenewThemselves)
}

func testCertificatesRenewThemselves(t *testing.T) {
	w := newHealingCluster(t, harness.ClusterConfig{
		Cells: map[string]int{pool: 3}, Standbys: 1, Lifetime: 2 * time.Minute,
	})
	l := startLoad(t, w.Cluster, "acme", pool, 3, 1, 1)
	for range intFromEnv(t, roundsEnv, 5) { // longer than a certificate lasts
		harness.Pause(t, 30*time.Second)
		w.CLI(nil, "cluster", "peers", "--cell", pool) // a new connection
		for _, a := range w.Agents("") {
			if _, err := identity.Load(w.TLSDir(a.Name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	l.finish(t)
	if failed := l.errs.Load(); failed > 0 {
		t.Errorf("%d calls failed", failed)
	}
	for _, a := range w.Agents("") {
		if strings.Contains(a.Process.Output(), "certificate") {
			t.Errorf("%s logged a problem with a certificate", a.Name)
		}
	}
}
