package cluster

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

var (
	slotsSeed = flag.Uint64("slots.seed", 1, "seed of the jobs of BenchmarkExtraSlots")
	slotsJobs = flag.Int("slots.jobs", 10, "flood's jobs per slot in BenchmarkExtraSlots")
)

// BenchmarkExtraSlots measures how much longer isolation makes a flood, and whether the square root
// of the slots makes up for that. The jobs only sleep, so all clusters run at once.
func BenchmarkExtraSlots(b *testing.B) {
	harness.NeedCluster(b)
	if *slotsJobs < 2 {
		b.Fatal("-slots.jobs must be at least 2, because fewer jobs are not a flood")
	}

	var trials []*slotsTrial
	for _, base := range []int{8, 64} {
		extra := int(math.Ceil(math.Sqrt(float64(base))))
		trials = append(trials,
			newSlotsTrial(b, "off", base, base),
			newSlotsTrial(b, "balanced", base, base),
			newSlotsTrial(b, "balanced", base, base+extra))
	}

	var all sync.WaitGroup
	for _, t := range trials {
		all.Go(func() { t.result = t.scene.run(sceneSpec{play: t.play, pinnedSlots: t.slots}) })
	}
	all.Wait()

	var roundRobin float64
	for _, t := range trials {
		flood := t.result["flood-s"]
		if t.isolation == "off" {
			roundRobin = flood
		}
		b.Logf("isolation %-8s on %2d slots: flood %3.0f s (%+3.0f%%), quiet tenants' p95 %4.0f ms",
			t.isolation, t.slots, flood, 100*(flood/roundRobin-1), 1000*t.result["quiet-p95-s"])
	}
}

// slotsTrial is one flood in a cluster of one cell. Trials with the same base get the same jobs.
type slotsTrial struct {
	isolation   string
	base, slots int
	scene       *fleetScene
	result      map[string]float64
}

func newSlotsTrial(b *testing.B, isolation string, base, slots int) *slotsTrial {
	b.Helper()
	policy := filepath.Join(b.TempDir(), "policy.yaml")
	if err := os.WriteFile(policy, []byte("isolation: "+isolation), 0o600); err != nil {
		b.Fatal(err)
	}

	s := &fleetScene{b: b, clients: map[string]*client.Client{}}
	for i := range 20 {
		s.small = append(s.small, fmt.Sprint("small-", i))
	}
	tenants := append([]string{"whale"}, s.small...)

	s.cluster = harness.StartCluster(b, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-b": 1}, Tenants: tenants,
		Each: func(a *harness.Agent) {
			if a.Role == launch.RoleCell {
				a.Env = append(a.Env, "FAIRLEAD_AGENT_POLICY="+policy)
			}
		},
	})
	for _, id := range tenants {
		s.clients[id] = s.cluster.Client(id)
	}
	return &slotsTrial{isolation: isolation, base: base, slots: slots, scene: s}
}

func (t *slotsTrial) play(s *fleetScene) map[string]float64 {
	const floodStart, meanRun, slowdownMax = 20, 10, 5
	s.tasks.Go(t.submitQuietJobs)
	s.sleepUntil(floodStart)

	random := rand.New(rand.NewPCG(*slotsSeed, 0))
	runs := make([]float64, *slotsJobs*t.base)
	for i := range runs {
		runs[i] = meanRun * (0.5 + random.Float64())
	}
	s.submitRuns("flood", "whale", client.Job{Operation: "export"}, runs...)

	timeout := float64(floodStart + *slotsJobs*meanRun*slowdownMax)
	for s.now() < t.floodEnd() {
		if s.now() > timeout || !s.sleepUntil(s.now()+0.5) {
			s.b.Errorf("the flood on %d slots did not finish", t.slots)
			return nil
		}
	}

	wait, _ := s.measure("short", floodStart)
	return map[string]float64{"flood-s": t.floodEnd() - floodStart, "quiet-p95-s": wait}
}

// submitQuietJobs keeps an eighth of the base slots busy until the scene ends.
func (t *slotsTrial) submitQuietJobs() {
	const meanRun = 0.5
	s, random := t.scene, rand.New(rand.NewPCG(*slotsSeed, 1))
	load := float64(t.base) / 8

	for at := 0.0; s.sleepUntil(at); at += random.ExpFloat64() * meanRun / load {
		tenant, run := s.small[random.IntN(len(s.small))], meanRun*(0.5+random.Float64())
		s.submitRuns("short", tenant, client.Job{Operation: "notify"}, run)
	}
}

// floodEnd returns when the flood's last job finishes, which is infinite while any of them waits.
func (t *slotsTrial) floodEnd() (end float64) {
	t.scene.mu.Lock()
	defer t.scene.mu.Unlock()

	for _, j := range t.scene.jobs {
		if j.group == "flood" {
			end = max(end, j.started+j.run)
		}
	}
	return end
}
