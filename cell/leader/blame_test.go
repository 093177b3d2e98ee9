package leader

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// The generator in this file injects known causes into a cell whose tenants have very unequal sizes,
// and compares what the statistics say with that truth. e2e/world has scenes with several cells.

var (
	blameScenes = flag.Uint64("blame-scenes", testenv.Seeds[uint64](60, 150, 600),
		"the `number` of scenes in TestBlameFollowsTheTruth")
	blameSeed = flag.Uint64("blame-seed", 0, "the `seed` of its first scene")
)

// injection is a cause that a scene may have.
type injection struct {
	name   string
	inject func(*blameScene, *stream)
}

func injections() []injection {
	return []injection{
		{"flood", (*blameScene).flood},
		{"hung tenant", (*blameScene).hang},
		{"lost workers", (*blameScene).loseWorkers},
		{"growth", (*blameScene).grow},
		{"provider", (*blameScene).throttle},
		{"budget", (*blameScene).drainBudget},
		{"cap", (*blameScene).capRunning},
		{"pause", (*blameScene).pause},
		{"sequence", (*blameScene).blockSequence},
		{"missing worker", (*blameScene).removeOperation},
		{"hung provider", (*blameScene).hangProvider},
		{"slow database", (*blameScene).slowDatabase},
		{"held slots", (*blameScene).holdSlots},
	}
}

// blameScene is a cell with the truth about it.
type blameScene struct {
	*incident

	injected []string
	// shared holds the reasons that may delay any tenant, and own those of single tenants.
	shared    []cause.Reason
	own       map[cell.TenantID][]cause.Reason
	guilty    map[cell.TenantID]bool // the tenants that delay others
	onlyHangs bool                   // the guilty tenant submits too few jobs for a flood

	first       string // the first cause that was named, if it was wrong
	named       bool
	accusations []string
	accounts    map[cell.TenantID][]cause.Diagnosis // each tenant's, without repetitions
}

func TestBlameFollowsTheTruth(t *testing.T) {
	testenv.NeedFull(t, "it plays many incidents")
	t.Parallel()

	var named, wrong, single, unsteady int
	for seed := *blameSeed; seed < *blameSeed+*blameScenes; seed++ {
		s := runBlameScene(t, seed)
		scene := fmt.Sprintf("-blame-seed %d (%s)", seed, strings.Join(s.injected, " and "))
		if len(s.accusations) > 0 {
			t.Errorf("%s: %s", scene, s.accusations[0])
		}
		if !s.named {
			continue // no SLO was breached
		}

		named++
		if s.first != "" {
			wrong++
			t.Logf("%s: %s", scene, s.first)
		}
		if len(s.injected) == 1 {
			single++
			if changes := s.changes(); changes != "" {
				unsteady++
				t.Logf("%s: %s", scene, changes)
			}
		}
	}

	t.Logf("%d scenes had a delay; the first cause was wrong in %d; "+
		"%d of %d with one cause changed their account", named, wrong, unsteady, single)
	if 20*wrong > named || 10*unsteady > single {
		t.Error("want at most 5 % wrong, and at most 10 % changed")
	}
}

func runBlameScene(t *testing.T, seed uint64) *blameScene {
	t.Helper()
	s := newBlameScene(t, seed)
	s.watchFor(100)
	return s
}

func (s *blameScene) watchFor(seconds int) {
	for range seconds {
		s.pass(time.Second)
		s.observe()
	}
}

// newBlameScene returns a scene whose causes have just begun.
func newBlameScene(t *testing.T, seed uint64) *blameScene {
	t.Helper()
	s := &blameScene{
		incident: newCell(t, seed), own: map[cell.TenantID][]cause.Reason{},
		guilty: map[cell.TenantID]bool{}, accounts: map[cell.TenantID][]cause.Diagnosis{},
	}
	s.slower = map[cell.Operation]float64{}
	s.load = s.between(0.4, 0.65) // beyond that, the largest tenant often has a backlog already
	s.addTenants(func() (cell.Weight, float64) {
		return cell.WeightDefault * cell.Weight(1+s.rng.IntN(5)/4), math.Pow(30, s.rng.Float64())
	})

	// Each cause is the first one in turn, and every third scene has a second one.
	all := injections()
	chosen := []int{int(seed % uint64(len(all)))}
	if seed%3 == 0 {
		chosen = append(chosen, (chosen[0]+1+s.rng.IntN(len(all)-1))%len(all))
	}
	targets := s.rng.Perm(len(s.streams))
	for i, k := range chosen {
		switch all[k].name {
		case "cap", "provider":
			s.enlarge(targets[i])
		case "hung provider":
			s.smsPart = s.between(0.1, 0.3)
		}
	}

	s.pass(s.seconds(30, 90))
	for i, k := range chosen {
		target := s.streams[targets[i]]
		s.injected = append(s.injected, all[k].name)
		all[k].inject(s, target)
	}
	return s
}

// observe compares the lanes, their SLO reports, the incidents and the floods with the truth.
func (s *blameScene) observe() {
	m := s.lead.Query().Measures(s.now)
	for _, stream := range s.streams {
		id := stream.policy.Tenant
		standing, _ := m.Standing(cell.Lane{Tenant: id, Class: s.lane.Class})
		if standing.Period.Broken {
			s.checkBlame(id, cause.Account{Diagnosis: standing.Period.Diagnosis})
		}
		if standing.Now.Broken && standing.Now.Cause != cause.Unknown {
			s.checkBlame(id, standing.Account())
			s.note(id, standing.Account())
		}
	}

	seen := m.Situation()
	for _, p := range seen.Floods {
		if id := p.Lane.Tenant; !s.guilty[id] || len(s.injected) == 1 && s.onlyHangs {
			s.accusations = append(s.accusations, "as a flood "+s.describe(id, p.Account()))
		}
	}
	for _, x := range seen.Incidents {
		agrees := false
		for _, p := range x.Affected {
			agrees = agrees || p.Account().Text() == x.Text()
		}
		if !agrees {
			s.accusations = append(s.accusations, "only the incident says: "+x.Text())
		}
	}
}

func (s *blameScene) mayBlame(id cell.TenantID) bool {
	return slices.ContainsFunc(s.own[id], func(r cause.Reason) bool { return r.Row().Party == cause.Tenant })
}

func (s *blameScene) checkBlame(id cell.TenantID, a cause.Account) {
	if a.Responsible() == cause.Tenant && !s.mayBlame(id) || a.Neighbour != "" && !s.guilty[a.Neighbour] {
		s.accusations = append(s.accusations, s.describe(id, a))
	}
}

func (s *blameScene) describe(id cell.TenantID, a cause.Account) string {
	return fmt.Sprintf("at %v, %s is told: %s (%s)", s.since(s.now), id, a.Sentence(), a.Parts.Text())
}

func (s *blameScene) note(id cell.TenantID, a cause.Account) {
	if !s.named && !slices.Contains(s.shared, a.Cause) && !slices.Contains(s.own[id], a.Cause) {
		s.first = s.describe(id, a)
	}
	s.named = true
	s.accounts[id] = slices.Compact(append(s.accounts[id], a.Diagnosis))
}

// changes describes a tenant whose account has changed, other than by gaining detail.
func (s *blameScene) changes() string {
	for _, stream := range s.streams {
		all := s.accounts[stream.policy.Tenant]
		for i := 1; i < len(all); i++ {
			limited := all[i].Cause == cause.OperationHangs && all[i-1].Cause == cause.TooFewWorkers
			if all[i].Cause != all[i-1].Cause && !limited || all[i-1].Neighbour != "" {
				return fmt.Sprintf("the account of %s changed: %v", stream.policy.Tenant, all)
			}
		}
	}
	return ""
}

func (s *blameScene) expect(target *stream, reasons ...cause.Reason) {
	s.own[target.policy.Tenant] = append(s.own[target.policy.Tenant], reasons...)
}

// accuse notes that a tenant takes more than its share of the slots.
func (s *blameScene) accuse(target *stream) {
	s.guilty[target.policy.Tenant] = true
	s.shared = append(s.shared, cause.Neighbour)
	s.expect(target, cause.OwnVolume)
}

// enlarge makes a tenant large enough for a limit or an outage to delay several of its jobs. The
// others shrink, so that the total stays.
func (s *blameScene) enlarge(index int) {
	const slotsMin = 1.5

	target := s.streams[index]
	if missing := slotsMin - target.slots; missing > 0 {
		for _, other := range s.streams {
			other.slots *= 1 - missing/(s.load*s.slots)
		}

		// Its next arrival was drawn at the old rate, so a new stream takes over.
		s.streams[index] = &stream{policy: target.policy, slots: slotsMin}
		s.arrive(s.streams[index])
		target.slots = 1e-6
	}
}

func (s *blameScene) flood(target *stream) {
	s.accuse(target)
	if s.rng.IntN(2) == 0 {
		s.sendJobs(target, s.slots*s.between(20, 60)/s.usual.Seconds(), s.usual)
	} else {
		s.arrive(&stream{policy: target.policy, slots: s.slots * s.between(1, 2.5)})
	}
}

func (s *blameScene) hang(target *stream) {
	s.accuse(target)
	target.run = time.Hour
	jobs := s.slots * s.between(0, 1)
	s.sendJobs(target, jobs, target.run)
	s.onlyHangs = jobs < 15
}

func (s *blameScene) loseWorkers(*stream) {
	s.shared = append(s.shared, cause.TooFewWorkers, cause.Fault)
	end := []func(*worker){(*worker).drain, (*worker).kill}[s.rng.IntN(2)]
	for _, k := range s.workers[max(1, int(0.7*s.load*float64(len(s.workers)))):] {
		if slices.Contains(k.offer, "op") {
			end(k)
		}
	}
}

func (s *blameScene) grow(*stream) {
	s.shared = append(s.shared, cause.TooFewWorkers)
	factor := s.between(1.2, 2) / s.load
	for _, each := range s.streams {
		s.arrive(&stream{policy: each.policy, slots: (factor - 1) * each.slots})
	}
}

func (s *blameScene) throttle(target *stream) {
	targets := []*stream{target}
	if s.rng.IntN(2) == 0 {
		targets = s.streams
	}

	for _, each := range targets {
		s.expect(each, cause.Throttled)
		each.throttle = s.simulation.outage(time.Hour, time.Second)
	}
}

// drainBudget sets a budget that suffices for the usual load, and then one tenant floods it.
func (s *blameScene) drainBudget(target *stream) {
	perMinute := 60 * s.load * s.slots / s.usual.Seconds() * s.between(1.2, 1.3)
	s.share(1, fmt.Sprintf("%.0f/m%s", perMinute, []string{"", " unpaced"}[s.rng.IntN(2)]))
	s.sendJobs(target, perMinute*s.between(2, 4), s.usual/50)

	s.accuse(target)
	s.shared = append(s.shared, cause.Drained, cause.Budget) // another flood may exceed it too
}

func (s *blameScene) update(target *stream, change func(*tenancy.TenantPolicy)) {
	target.policy.Epoch = 2
	change(&target.policy)
	s.tenant(target.policy)
}

func (s *blameScene) capRunning(target *stream) {
	s.expect(target, cause.RunningCap)
	s.update(target, func(p *tenancy.TenantPolicy) { p.RunningMax = max(1, int64(target.slots/2)) })
}

func (s *blameScene) pause(target *stream) {
	s.expect(target, cause.Paused)
	s.update(target, func(p *tenancy.TenantPolicy) {
		p.Pauses, _ = p.Pauses.With("", tenancy.Pause{Since: s.now})
	})
}

// blockSequence puts a tenant's jobs behind one that does not finish. They are not ready, so no SLO
// covers them, and only the jobs themselves have a reason.
func (s *blameScene) blockSequence(target *stream) {
	target.spec.Links = &engine.Links{Sequence: "s"}
	s.sendJobs(target, 1, time.Hour)
	s.sendJobs(target, 1, s.usual)
	behind := s.order[len(s.order)-1]

	s.after(time.Minute, rankArrive, func() {
		x, _ := s.lead.Query().Explain(s.now, target.policy.Tenant, behind.id)
		s.expect(target, cause.Sequence)
		s.note(target.policy.Tenant, cause.Account{Cause: x.Reason})
	})
}

// removeOperation gives a tenant an operation of its own, whose only worker soon stops.
func (s *blameScene) removeOperation(target *stream) {
	k := s.worker("special", int(s.slots), 0)
	k.offer = []cell.Operation{"special"}
	k.start()
	s.after(10*time.Second, rankArrive, k.drain)

	target.spec.Operation = "special"
	s.sendJobs(target, 1, s.usual)
	s.expect(target, cause.NoWorker)
}

// hangProvider makes a small operation hang for all tenants.
func (s *blameScene) hangProvider(*stream) {
	s.shared = append(s.shared, cause.TooFewWorkers, cause.OperationHangs)
	s.slower["sms"] = 3000
}

func (s *blameScene) slowDatabase(*stream) {
	s.shared = append(s.shared, cause.TooFewWorkers)
	s.slower["op"] = s.between(3, 6)
	s.slower["sms"] = max(s.slower["sms"], s.slower["op"])
}

// holdSlots reserves half of the slots for a tenant that hardly uses them.
func (s *blameScene) holdSlots(*stream) {
	s.shared = append(s.shared, cause.TooFewWorkers)
	policy := tenancy.TenantPolicy{Tenant: "reserver", Weight: cell.WeightDefault}
	policy.Reservation[s.lane.Class.Index()] = cell.Rate(s.slots / 2 * cell.Unit)
	s.tenant(policy)
	s.arrive(&stream{policy: policy, slots: 0.3})
}
