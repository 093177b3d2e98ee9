package cluster

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/hours"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/simulated"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// plantedHour has the stored fields of a cell's hourly record.
type plantedHour struct {
	Hour        costing.Hour
	Waits       []*plantedWaits
	Through     flight.Position
	First, Last cell.Instant
	// Release 0.13.0 does not write these.
	Since cell.Instant
	Jobs  int64
	Used  costing.SlotTime
}

type plantedWaits struct {
	Lane  cell.Lane
	Waits hours.Waits
}

// plantHours writes a record of every hour from from until to into the directory of a cell's log.
// The cell has ten slots, of which each tenant uses one. The tenants are idle in the first two hours
// of each day, and late in its last. The first half is written as by release 0.13.0.
func plantHours(t *testing.T, logDir string, from, to time.Time, tenants ...string) {
	t.Helper()
	for hour := from; hour.Before(to); hour = hour.Add(time.Hour) {
		begin, end := cell.InstantOf(hour), cell.InstantOf(hour.Add(time.Hour))
		h := plantedHour{
			Hour:    costing.Hour{Capacity: 10 * costing.SlotHour, Recorded: time.Hour},
			Through: flight.Position{Index: 1 << 40, At: end}, First: begin, Last: end,
		}

		for _, tenant := range tenants {
			lane := cell.Lane{Tenant: cell.TenantID(tenant), Class: cell.ClassInteractive}
			waits := hours.Waits{OnTime: 10}
			switch hour.UTC().Hour() {
			case 0, 1:
				continue
			case 23:
				waits = hours.Waits{OnTime: 5, Late: 5, PPM: 950_000, Longest: time.Minute}
			}
			h.Waits = append(h.Waits, &plantedWaits{lane, waits})
			h.Hour.Lanes = append(h.Hour.Lanes, &costing.Usage{
				Payer: costing.Payer{Tenant: lane.Tenant}, Class: lane.Class,
				Direct: costing.SlotHour, Jobs: 10, OnTime: waits.OnTime,
			})
		}

		if hour.Sub(from) >= to.Sub(hour) {
			h.Since = begin
			h.Jobs = 10 * int64(len(h.Waits))
			h.Used = costing.SlotHour * costing.SlotTime(len(h.Waits))
		}
		h.write(t, plantedPath(logDir, hour))
	}
}

func plantedPath(logDir string, hour time.Time) string {
	return filepath.Join(logDir, "recorder", hour.UTC().Format("20060102T150405.000000000Z")+".sums")
}

// write stores the record as a file of one part: two offsets, a gob and a checksum.
func (h *plantedHour) write(t *testing.T, path string) {
	t.Helper()
	var part bytes.Buffer
	err := gob.NewEncoder(&part).Encode(h)

	file := binary.BigEndian.AppendUint32(nil, 8)
	file = binary.BigEndian.AppendUint32(file, uint32(8+part.Len()+crc32.Size))
	file = append(file, part.Bytes()...)
	file = binary.BigEndian.AppendUint32(file, crc32.Update(1<<16, crc32.IEEETable, part.Bytes()))

	err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, file, 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

// month is a cluster whose cells have recorded a month.
type month struct {
	*healingCluster
	tenants  []string
	from, to time.Time
	want     string // the reports
}

// plantMonth starts a cluster, stops it for a month, and plants the records of that month in each
// cell to which cfg.Placed assigns tenants. The tenants are then free to move.
func plantMonth(t *testing.T, cfg harness.ClusterConfig) *month {
	t.Helper()
	m := plantDays(t, cfg, 30)
	m.launchAll()
	m.want = m.reports()
	return m
}

// plantDays is like plantMonth, but leaves the agents stopped.
func plantDays(t *testing.T, cfg harness.ClusterConfig, days int) *month {
	t.Helper()
	if !harness.Simulated(t) {
		t.Skip("it takes days of real time")
	}
	m := &month{tenants: cfg.Tenants, from: time.Now().UTC().Truncate(time.Hour)}
	m.to = m.from.AddDate(0, 0, days).Truncate(24 * time.Hour)

	c := harness.StartCluster(t, cfg)
	m.healingCluster = &healingCluster{Cluster: c, t: t}
	c.CLI(nil, "cluster", "autopilot", "off")
	tenantsIn := map[string][]string{}
	for _, tenant := range cfg.Tenants {
		c.CLI(nil, "tenant", "update", tenant, "--anywhere")
		tenantsIn[cfg.Placed[tenant]] = append(tenantsIn[cfg.Placed[tenant]], tenant)
	}

	for _, a := range c.Agents("") {
		a.Process.Terminate(drainTimeout)
	}
	harness.Pause(t, time.Until(m.to))
	for name, tenants := range tenantsIn {
		for _, a := range c.Replicas(name) {
			plantHours(t, filepath.Join(c.Dir(a.Name), "cell"), m.from, m.to, tenants...)
		}
	}
	return m
}

func (m *month) launchAll() {
	m.t.Helper()
	for _, a := range m.Agents("") {
		a.Launch()
	}
	for _, a := range m.Agents("") {
		a.Healthy()
	}
	m.admin = m.Conn("admin")
	for _, tenant := range m.tenants {
		m.Agent("gateway-1").Serves(m.ClientConfig(tenant).Token)
	}

	// By then, every control agent has its copies.
	harness.Pause(m.t, 20*time.Second)
}

// run runs a command as the admin, and requires each part in its output or its error.
func (m *month) run(line string, parts ...string) string {
	m.t.Helper()
	return runAdmin(m.t, m.ClientConfig("admin"), line, parts...)
}

func (m *month) costCommand() string {
	return fmt.Sprintf("cost report --price slot_hour=0.04 --since %s --until %s",
		m.from.Format(time.RFC3339), m.to.Format(time.RFC3339))
}

// reports returns the month's cost report, and that month of each tenant's SLO report. Each command
// must succeed.
func (m *month) reports() string {
	m.t.Helper()
	all := []string{m.CLI(nil, strings.Fields(m.costCommand()+" -o csv")...)}
	for _, tenant := range m.tenants {
		var report pb.GetContractResponse
		out := m.CLI(nil, "tenant", "contract", tenant, "--days", "40", "-o", "json")
		if err := protojson.Unmarshal([]byte(out), &report); err != nil {
			m.t.Fatal(err)
		}

		days := report.GetDays()
		for _, day := range days[:len(days)-1] {
			all = append(all, fmt.Sprint(tenant, " ", day))
		}
		for _, missed := range report.GetMissed() {
			all = append(all, fmt.Sprint(tenant, " ", missed))
		}
	}
	return strings.Join(all, "\n")
}

// survives requires that an event leaves the month's reports unchanged.
func (m *month) survives(event string, happen func()) {
	m.t.Helper()
	happen()

	got, want := strings.Split(m.reports(), "\n"), strings.Split(m.want, "\n")
	for i := range max(len(got), len(want)) {
		if i >= min(len(got), len(want)) || got[i] != want[i] {
			m.t.Fatalf("after %s, the reports continue with\n%q\ninstead of\n%q",
				event, got[i:min(i+2, len(got))], want[i:min(i+2, len(want))])
		}
	}
}

// survivesRoutine is like survives, and also requires that the event counts as no loss.
func (m *month) survivesRoutine(event string, happen func()) {
	m.t.Helper()
	m.survives(event, happen)
	m.run("cost report --price slot_hour=0.04 --since 40d", succeeded)
}

// replaceDisks gives each agent of a cell or of the control plane a new disk, one after the other.
func (m *month) replaceDisks(cellName string, agents []*harness.Agent) {
	m.t.Helper()
	for i, a := range agents {
		m.awaitReplication(cellName)
		m.destroy(a)
		a.Env = append(a.Env, "FAIRLEAD_AGENT_LOG_LEVEL=info")
		a.Launch()
		m.awaitVoters(cellName, func(p *pb.Peer) bool {
			return p.GetName() != agents[i].Name || rejoinedPeer(p)
		})
		if cellName == "" {
			harness.Eventually(m.t, healTimeout, a.Name+" has its copies", func() bool {
				return strings.Contains(a.Process.Output(), "finished copying cost records")
			})
		}
	}
	m.MustLead(cellName)
}

func (m *month) move(tenant, to string) {
	m.t.Helper()
	m.run("migrate start "+tenant+" --to-cell "+to+" --canary-time 1s --rollback-window 1s --wait",
		succeeded)
	harness.Pause(m.t, 20*time.Second)
}

func TestReportsOutliveReplicasAndCells(t *testing.T) {
	simulated.Run(t, testReportsOutliveReplicasAndCells)
}

func testReportsOutliveReplicasAndCells(t *testing.T) {
	m := plantMonth(t, harness.ClusterConfig{
		Cells:   map[string]int{pool: 3, "cell-b": 1, "cell-c": 1},
		Tenants: []string{"acme", "globex", "hooli", "initech"},
		Placed:  map[string]string{"acme": pool, "globex": pool, "hooli": "cell-b", "initech": "cell-c"},
	})

	// Alone in its cell, hooli would pay for nine idle slots, and acme for four.
	amountsOf := func(tenant string) string {
		_, line, _ := strings.Cut(m.want, "\n"+tenant+",")
		line, _, _ = strings.Cut(line, "\n")
		return line
	}
	if acme := amountsOf("acme"); !strings.Contains(acme, ",6500,") || acme != amountsOf("hooli") {
		t.Fatalf("the same usage does not cost the same:\n%s", m.want)
	}
	if strings.Contains(m.want, "unknown:") {
		t.Fatalf("some hours are unknown:\n%s", m.want)
	}

	m.survivesRoutine("a change of leader", func() {
		leader := m.MustLead(pool)
		leader.Process.Kill()
		leader.Launch()
		m.MustLead(pool)
	})
	m.survivesRoutine("new disks for a cell", func() { m.replaceDisks(pool, m.Replicas(pool)) })
	m.survivesRoutine("a whale's move", func() { m.move("acme", "cell-b") })
	m.survivesRoutine("its return", func() { m.move("acme", pool) })

	m.survivesRoutine("the retirement of a cell", func() {
		m.run("cell evacuate cell-b --yes --wait --rollback-window 1s", succeeded)
		m.run("cell delete cell-b --yes --wait", succeeded)
		m.destroy(m.Replicas("cell-b")[0])
	})
	m.survivesRoutine("the restore of a lost cell", func() {
		target := " --target " + t.TempDir()
		m.run("backup create"+target, succeeded)
		m.destroy(m.Replicas("cell-c")[0])
		harness.Pause(t, 20*time.Second)
		m.run("backup restore --resume --yes --cell cell-c --into "+pool+target, "Deleted cell-c", succeeded)
	})

	// By now, only the control agents have the month.
	m.survivesRoutine("new disks for the control plane", func() {
		m.replaceDisks("", m.Agents(launch.RoleControl))
	})
}

func TestLostHoursAreNamed(t *testing.T) { simulated.Run(t, testLostHoursAreNamed) }

func testLostHoursAreNamed(t *testing.T) {
	m := plantDays(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
		Tenants: []string{"acme"}, Placed: map[string]string{"acme": pool},
	}, 2)
	lost := m.to.Add(-3 * time.Hour)
	if err := os.Remove(plantedPath(filepath.Join(m.Dir(m.Replicas(pool)[0].Name), "cell"), lost)); err != nil {
		t.Fatal(err)
	}
	harness.Pause(t, 55*time.Minute)
	m.launchAll()

	// cell-b was down all the time, and so has lost nothing.
	got := m.run(m.costCommand(), "exit status 3", "the report is missing hours of "+pool,
		pool+" lacks records between "+lost.Format(time.RFC3339)+" and "+
			lost.Add(time.Hour).Format(time.RFC3339))
	if strings.Count(got, "lacks records") != 1 {
		t.Errorf("more than one hour is called lost:\n%s", got)
	}

	// Neither is an outage a loss, nor idle time across an hour's end, nor a cell that is forming.
	m.run("cell create cell-c", succeeded)
	harness.Pause(t, 11*time.Minute)
	m.run("cost report --price slot_hour=1 --since "+m.to.Format(time.RFC3339), succeeded)
}

func TestLaterChangesLeaveThePastAlone(t *testing.T) {
	simulated.Run(t, testLaterChangesLeaveThePastAlone)
}

func testLaterChangesLeaveThePastAlone(t *testing.T) {
	m := plantDays(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
		Tenants: []string{"acme", "globex", "hooli"},
		Placed:  map[string]string{"acme": pool, "globex": pool, "hooli": "cell-b"},
	}, 1)
	m.launchAll()
	m.want = m.reports()

	m.survivesRoutine("the arrival of pinned workers", func() {
		m.run("cell update cell-b --pinned-workers", succeeded)
	})
	m.run("cost report --price slot_hour=1", "cell-b divides its own idle time")

	const late = `"longestWait"`
	m.run("tenant contract hooli -o json", late)
	m.run("tenant delete hooli --yes", succeeded)
	m.run("tenant create hooli --cell cell-b", succeeded)
	if got := m.run("tenant contract hooli -o json", succeeded); strings.Contains(got, late) {
		t.Errorf("a new tenant sees the hours of a deleted one:\n%s", got)
	}
}

func TestCostReportDuringAnUpgrade(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	released := harness.Released(t)
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1},
		Binaries:       map[string]string{"cell-b-1": released, "gateway-1": released},
		BootstrapFlags: []string{"--upgrade=false"},
	})
	u, admin := &upgrade{t, c}, c.ClientConfig("admin")
	const report = "cost report --price slot_hour=1"

	runAdmin(t, admin, report, succeeded)
	u.run("", "gateway-1")
	runAdmin(t, admin, report, succeeded)

	runAdmin(t, admin, "cell delete cell-b --yes", succeeded)
	runAdmin(t, admin, report, "cell-b has been deleted", succeeded)

	// After a rollback, the last release reads the copies that this one has made.
	for _, agent := range []string{pool + "-1", "control-1"} {
		u.run(released, agent)
		runAdmin(t, admin, report, "cell-b has been deleted", succeeded)
	}
}

func TestDeletionWaitsForCopies(t *testing.T) { simulated.Run(t, testDeletionWaitsForCopies) }

func testDeletionWaitsForCopies(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "cell-b": 1, "cell-c": 1},
	})
	admin, control := c.ClientConfig("admin"), c.Agents(launch.RoleControl)[0]
	manifest := filepath.Join(t.TempDir(), "cells.yaml")
	if err := os.WriteFile(manifest, []byte("cells:\n  - id: "+pool+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	deletions := []string{"cell delete cell-b --yes", "apply --prune --yes -f " + manifest}

	control.SetDisk(control.DiskUsed() + 400<<20)
	harness.Pause(t, 5*time.Second)
	for _, line := range deletions {
		runAdmin(t, admin, line, "was not deleted", "the disk is nearly full")
	}
	runAdmin(t, admin, "cost report --price slot_hour=1", succeeded)

	control.SetDisk(0)
	for _, line := range deletions {
		runAdmin(t, admin, line, succeeded)
	}
	for _, a := range slices.Concat(c.Replicas("cell-b"), c.Replicas("cell-c")) {
		a.Process.Kill()
	}
	runAdmin(t, admin, "cost report --price slot_hour=1", "cell-b has been deleted",
		"cell-c has been deleted", succeeded)
}

func TestATenantInASpareCostsTheSame(t *testing.T) {
	simulated.RunInSample(t, testATenantInASpareCostsTheSame)
}

func testATenantInASpareCostsTheSame(t *testing.T) {
	m := plantDays(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{pool: 1, "spare": 1}, Dedicated: []string{"spare"},
		Tenants: []string{"acme", "globex", "hooli"},
		Placed:  map[string]string{"acme": pool, "globex": pool, "hooli": "spare"},
	}, 2)
	m.launchAll()
	m.want = m.reports()

	// The first half of the records is from a release that did not know about a spare's workers.
	const ownIdleTime = "spare divides its own idle time"
	report := "cost report --price slot_hour=1 --until " + m.to.Format(time.RFC3339) + " --since "
	m.run(report+m.from.Format(time.RFC3339), ownIdleTime)
	got := m.run(report+m.to.Add(-10*time.Hour).Format(time.RFC3339)+" -o csv", succeeded)

	// Each of the three tenants uses one of twenty slots.
	if strings.Contains(got, ownIdleTime) || strings.Count(got, ",66.66") < 3 {
		t.Errorf("the same usage does not cost the same:\n%s", got)
	}
}
