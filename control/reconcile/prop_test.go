package reconcile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

// event makes a random change, as an operator or a failure would.
func event(t *rapid.T, c *cluster) {
	id := rapid.SampledFrom([]cell.ID{"w", "x", "y"}).Draw(t, "cell")
	name := command.AgentName(string(id) + rapid.SampledFrom([]string{"1", "2", "3", "4"}).Draw(t,
		"agent"))
	switch rapid.IntRange(0, 11).Draw(t, "event") {
	case 0:
		_ = c.try(command.CreateCell{
			Cell: id, Kind: placement.KindPooled,
			Replicas: rapid.SampledFrom([]int{3, 1}).Draw(t, "replicas"),
			Capacity: placement.Load{Compute: 50 * cell.Unit}, Time: c.now,
		})
	case 1:
		if _, ok := c.view().Agent(name); !ok {
			c.agent(name, id)
		}
	case 2:
		c.advanceTime(rapid.SampledFrom([]time.Duration{
			time.Second, 3 * time.Second, 20 * time.Second, 2 * time.Minute,
		}).Draw(t, "time"))
	case 3:
		delete(c.up, name)
	case 4:
		if row, ok := c.view().Agent(name); ok { // with its log, or without
			open := row.LogOpen && rapid.IntRange(0, 3).Draw(t, "disk") > 0
			c.up[name] = Seen{
				LogOpen: open, Leader: open && rapid.Bool().Draw(t, "leads"),
				Term: uint64(rapid.IntRange(1, 5).Draw(t, "term")),
			}
			c.register(name)
		}
	case 5:
		id := cell.TenantID(fmt.Sprintf("t%d", rapid.IntRange(0, 8).Draw(t, "tenant")))
		rules := placement.Rules{
			Cell: cell.ID(rapid.SampledFrom([]string{"", "", "x"}).Draw(t, "only")),
		}
		_ = c.try(command.CreateTenant{Tenant: id, Rules: rules, Time: c.now})
	case 6:
		_ = c.try(command.SetCellPhase{
			Cell: id, Phase: rapid.SampledFrom(placement.Phases()).Draw(t, "phase"), Time: c.now,
		})
	case 7:
		if row, ok := c.view().Cell(id); ok && len(row.Voters) > 1 {
			var names []string
			for _, r := range row.Voters[1:] {
				names = append(names, string(r.Name))
			}
			c.voters(id, names)
		}
	case 8:
		c.lead()
	case 10:
		_ = c.try(command.SetCellPhase{
			Cell: id, Phase: placement.PhaseCordoned, Evacuate: true, Time: c.now,
		})
	case 11:
		for m := range c.view().LiveMigrations() {
			to := rapid.SampledFrom([]string{"", "released", "aborted"}).Draw(t, "to")
			if to != "" {
				if e, ok := nextEvent(m.Record, to, c.now); ok {
					_ = c.try(command.AdvanceMigration{ID: m.ID, Expect: m.Generation, Event: e})
				}
			}
		}
	case 9:
		gateway := command.AgentName(rapid.SampledFrom([]string{"g1", "g2"}).Draw(t, "gateway"))
		if _, ok := c.view().Agent(gateway); !ok {
			c.agent(gateway, "")
		}
		if rapid.Bool().Draw(t, "gone") {
			delete(c.up, gateway)
			c.advanceTime(25 * time.Hour)
		}
	}
}

// In any history, the reconciler is deterministic, and each action is valid, goes to a live agent
// and takes effect. No finished action is repeated, and the cluster converges.
func TestProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		for range rapid.IntRange(10, 40).Draw(t, "events") {
			event(t, c)
			actions := c.step()
			checkDeterministic(t, c, actions)
			for _, a := range actions {
				allowed(t, c, a)
			}
			if rapid.Bool().Draw(t, "lost") {
				continue // the leader failed before it did any of it
			}
			settles(t, c)
		}
	})
}

func checkDeterministic(t *rapid.T, c *cluster, actions []Action) {
	var b bytes.Buffer
	if _, err := c.view().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	replica, err := state.Restore(&b)
	if err != nil {
		t.Fatal(err)
	}
	if again := Step(replica.View(), c.seen, c.now, c.cfg); !reflect.DeepEqual(again, actions) {
		t.Fatalf("another replica decides\n%+v\nand not\n%+v", again, actions)
	}
	if len(actions) > ActionsMax {
		t.Fatalf("%d actions", len(actions))
	}
}

// allowed checks the invariants of every action.
func allowed(t *rapid.T, c *cluster, a Action) {
	switch a := a.(type) {
	case Propose:
		if err := command.Check(a.Command); err != nil {
			t.Fatal(err)
		}
		if as, ok := a.Command.(command.Assign); ok && as.Expect != 0 {
			t.Fatalf("a placed tenant is moved: %+v", as)
		}
		if start, ok := a.Command.(command.StartMigration); ok {
			source, _ := c.view().Cell(start.Source)
			target, _ := c.view().Cell(start.Target)
			if !source.Evacuating || target.Phase != placement.PhaseOpen ||
				c.seen.silent(c.view(), target.ID, c.now, c.cfg) {
				t.Fatalf("%+v, from %+v to %+v", start, source, target)
			}
			if m, ok := c.view().MigrationOf(start.Tenant); ok && !lostTarget(c.view(), m.Tenant) &&
				(!m.Done() || m.State != migrate.Released && c.now.Sub(m.Ended) < retryAfter) {
				t.Fatalf("%+v, after %+v", start, m)
			}
		}
	case OpenLog:
		row, _ := c.view().Cell(a.Cell)
		if reports := c.up[a.Agent.Name]; a.Agent.LogOpen || reports.LogOpen || row.Reformed ||
			len(a.Voters) != row.Replicas {
			t.Fatalf("%+v gets initial voters although it reports %+v, in cell %+v",
				a.Agent, reports, row)
		}
		checkLive(t, c, a.Agent)
	case AddPeer:
		checkLive(t, c, a.Agent)
		if row, _ := c.view().Cell(a.Cell); len(a.Record.Voters) > max(row.Replicas,
			len(row.Voters)) || len(a.Record.Voters) < len(row.Voters) {
			t.Fatalf("%+v of cell %+v", a, row)
		}
	}
}

func checkLive(t *rapid.T, c *cluster, a state.Agent) {
	if seen, ok := c.seen.Agents[a.Name]; !ok || c.now.Sub(seen.At) > c.cfg.SeenMax {
		t.Fatalf("%s gets an action, but was last seen at %d and it is now %d",
			a.Name, seen.At, c.now)
	}
}

// settles runs actions until none is left, and checks that no feasible action is repeated.
func settles(t *rapid.T, c *cluster) {
	before := map[string]bool{}
	for range 6 {
		actions := c.step()
		pending := 0
		for _, a := range actions {
			what := formatAction(a)
			if u, ok := a.(Unplaceable); ok {
				what += fmt.Sprint(u.Tried.Cells) // another cell may fit
			}
			_, up := c.up[agentOf(a)]
			if before[what] && (agentOf(a) == "" || up) {
				t.Fatalf("%s was repeated", what)
			}
			before[what] = true
			if agentOf(a) != "" && !up {
				pending++ // the agent has just stopped, and gets actions until it counts as silent
			}
			c.do(a)
		}
		if len(actions) == pending {
			return
		}
	}
	t.Fatalf("actions remain after six rounds: %+v", c.step())
}

// The actions for one cell do not depend on another cell's agents, so an unreachable cell blocks no
// other.
func TestCellsAreIndependent(t *testing.T) {
	about := func(actions []Action, id cell.ID) (said []string) {
		for _, a := range actions {
			what := formatAction(a)
			if strings.Contains(what, "-log "+string(id)+" ") ||
				strings.Contains(what, "-peer "+string(id)+" ") ||
				strings.Contains(what, "voters "+string(id)+" ") {
				said = append(said, what)
			}
		}
		return said
	}
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		for range rapid.IntRange(10, 30).Draw(t, "events") {
			event(t, c)
			if rapid.Bool().Draw(t, "done") {
				settles(t, c)
			}
		}
		silent := c.seen
		silent.Agents = maps.Clone(c.seen.Agents)
		maps.DeleteFunc(silent.Agents, func(name command.AgentName, _ Seen) bool {
			return strings.HasPrefix(string(name), "x")
		})
		for _, id := range []cell.ID{"w", "y"} {
			if got, want := about(Step(c.view(), silent, c.now, c.cfg), id), about(c.step(),
				id); !slices.Equal(got, want) {
				t.Fatalf("cell %s gets %v while x is silent, and %v otherwise", id, got, want)
			}
		}
	})
}

// No agent starves, even if there is far more work than fits in a step and most of it fails.
func TestNoAgentStarves(t *testing.T) {
	c := newCluster(t)
	const cells = 400
	for i := range cells {
		id := cell.ID(fmt.Sprintf("c%03d", i))
		c.apply(command.CreateCell{Cell: id, Kind: placement.KindPooled, Replicas: 1, Time: c.now})
		c.agent(command.AgentName(id)+"-a", id)
	}
	for range cells { // voters are recorded, window by window
		for _, a := range c.step() {
			if p, ok := a.(Propose); ok {
				c.do(p)
			}
		}
		c.advanceTime(time.Second)
	}
	asked := map[command.AgentName]bool{}
	for range 2 * cells / logsMax {
		actions := c.step()
		if len(actions) == 0 || len(actions) > logsMax {
			t.Fatalf("%d actions", len(actions))
		}
		for _, a := range actions {
			asked[agentOf(a)] = true
		}
		c.advanceTime(time.Second)
	}
	if len(asked) != cells {
		t.Errorf("%d of %d agents were asked", len(asked), cells)
	}
}

// Many tenants are placed in a limited number of steps, and unplaceable ones do not block the
// others.
func TestManyTenants(t *testing.T) {
	c := newCluster(t)
	c.cfg.Placement.FailureReserve = false
	c.apply(command.CreateCell{Cell: "x", Kind: placement.KindPooled, Replicas: 1, Time: c.now})
	c.agent("x1", "x")
	for range 2 {
		for _, a := range c.step() {
			c.do(a)
		}
	}
	const many = 3 * placesMax
	for i := range many {
		c.apply(command.CreateTenant{
			Tenant: cell.TenantID(fmt.Sprintf("lost%03d", i)),
			Rules:  placement.Rules{Cell: "nowhere"}, Time: c.now,
		})
		c.apply(command.CreateTenant{Tenant: cell.TenantID(fmt.Sprintf("t%03d", i)), Time: c.now})
	}
	for step := range 20 {
		for _, a := range c.step() {
			c.do(a)
		}
		c.advanceTime(time.Second)
		if home, _ := c.view().Cell("x"); home.Tenants == many {
			return
		}
		if step == 19 {
			t.Error("some were not placed")
		}
	}
}

func TestConfig(t *testing.T) {
	if err := DefaultConfig().Validate(); err != nil {
		t.Error(err)
	}
	var bad Config
	bad.Placement, bad.Evacuation = placement.DefaultConfig(), migrate.DefaultOptions()
	err := bad.Validate()
	for _, field := range []string{"seen_max", "retry_after"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%v does not name %s", err, field)
		}
	}
	for name, change := range map[string]func(*Config){
		"lost_after":  func(c *Config) { c.LostAfter = c.SeenMax - 1 },
		"seen_max":    func(c *Config) { c.SeenMax = 366 * 24 * time.Hour },
		"pause_max":   func(c *Config) { c.Evacuation.PauseMax = 0 },
		"canary_jobs": func(c *Config) { c.Whales.Options.CanaryJobs = -1 },
		"hour":        func(c *Config) { *c = c.WithHour(placement.HourLength(time.Millisecond)) },
	} {
		cfg := DefaultConfig()
		change(&cfg)
		if fe, ok := errors.AsType[*cell.FieldError](cfg.Validate()); !ok ||
			!strings.Contains(cfg.Validate().Error(), name) || fe.Remedy == "" {
			t.Errorf("%s: %v", name, cfg.Validate())
		}
	}
}

// The default hour changes no setting. A shorter one scales the settings that are measured in
// hours.
func TestConfigWithHour(t *testing.T) {
	if got := DefaultConfig().WithHour(placement.HourMax); !reflect.DeepEqual(got,
		DefaultConfig()) {
		t.Errorf("%+v", got)
	}
	got, want := DefaultConfig().WithHour(placement.HourLength(2*time.Second)), DefaultConfig()
	want.Placement.Hour = placement.HourLength(2 * time.Second)
	want.Placement.CoolDown = 12 * time.Second
	want.Placement.MovePeriod = 2 * time.Second
	want.Whales.Options.RollbackWindow = 48 * time.Second
	want.Whales.Options.CanaryJobs, want.Whales.Options.CanaryTime = 10, 2*time.Second
	if !reflect.DeepEqual(got, want) || got.Validate() != nil {
		t.Errorf("%+v, %v", got, got.Validate())
	}
}

// A decision's text is truncated to the command's limit, at a character boundary.
func TestDecisionText(t *testing.T) {
	d := placement.Decision{Tenant: "t", Text: strings.Repeat("é", command.DecisionBytesMax)}
	text := DecisionText(d)
	if len(text) > command.DecisionBytesMax || !strings.HasSuffix(text, "\n...") {
		t.Errorf("%d bytes", len(text))
	}
	if err := command.Check(command.Assign{
		Tenant: "t", Cell: "c", Decision: text, Time: 1,
	}); err != nil {
		t.Error(err)
	}
}

// The placement snapshot reflects the state exactly.
func TestSnapshot(t *testing.T) {
	c := newCluster(t)
	c.apply(command.CreateCell{
		Cell: "x", Kind: placement.KindPooled, Replicas: 1,
		Capacity: placement.Load{Compute: 9 * cell.Unit}, Time: c.now,
	})
	c.agent("x1", "x")
	for range 2 {
		for _, a := range c.step() {
			c.do(a)
		}
	}
	c.apply(command.CreateTenant{
		Tenant: "t", Time: c.now,
		Values: tenancy.TenantPolicy{Reservation: [2]cell.Rate{cell.Unit, 2 * cell.Unit}},
	})
	for _, a := range c.step() {
		c.do(a)
	}
	sample := placement.Sample{
		P95: placement.Load{Compute: 4 * cell.Unit, Bytes: 5}, Average: placement.Load{Bytes: 7},
	}
	c.apply(command.RecordDemand{
		Cell: "x", Hour: 400_000, Samples: []command.TenantSample{{Tenant: "t", Sample: sample}},
		Time: c.now,
	})
	row, _ := c.view().Tenant("t")
	got := TenantOf(c.view(), row)
	want := placement.Tenant{
		ID: "t", Reserved: 3 * cell.Unit, Profile: placement.Profile{}.Record(400_000, sample),
		Home: "x", Since: c.now, Bytes: 7,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	s := Snapshot(c.view(), c.seen, c.now, c.cfg)
	if loads := s.Loads(); len(loads) != 1 || loads[0].Tenants != 1 || loads[0].Share < 0.4 {
		t.Errorf("loads = %+v, want one cell with the tenant", loads)
	}
	d := s.Place(got)
	if a := Assign(c.view(), d, c.now); a.Expect != 2 || a.Cell != "x" || a.CellGeneration != 2 ||
		a.Decision == "" {
		t.Errorf("%+v", a)
	}
}

// A migrating tenant counts fully against the target, and against the source while it can still be
// rolled back.
func TestMovingCountsAtBothEnds(t *testing.T) {
	c := newCluster(t)
	for _, id := range []cell.ID{"x", "y"} {
		c.apply(command.CreateCell{
			Cell: id, Kind: placement.KindPooled, Replicas: 1,
			Capacity: placement.Load{Compute: 10 * cell.Unit}, Time: c.now,
		})
		c.agent(command.AgentName(id)+"1", id)
	}
	for range 2 {
		for _, a := range c.step() {
			c.do(a)
		}
	}
	c.apply(command.CreateTenant{
		Tenant: "t", Rules: placement.Rules{ComputeMin: 4 * cell.Unit}, Time: c.now,
	})
	for _, a := range c.step() {
		c.do(a)
	}
	home := c.view().Homes("t")[0].Cell
	target := cell.ID("x")
	if home == target {
		target = "y"
	}
	row, _ := c.view().Cell(target)
	d := placement.Decision{
		Tenant: "t", Source: home, Target: target, Reason: placement.ReasonRebalance,
		Text: "two\nlines", Generation: row.Generation,
	}
	start := StartMigration(c.view(), d, c.now)
	if start.Why != "two lines" || start.Reason != "rebalance" ||
		start.Expect != [2]cell.Epoch{2, 2} || start.Groups != Hand("t", row) {
		t.Errorf("%+v", start)
	}
	c.apply(start)
	for _, state := range []string{"declared", "ready", "cut_over", "released"} {
		c.advance("t", state)
		want := map[cell.ID]cell.Rate{home: 4 * cell.Unit, target: 4 * cell.Unit}
		if state == "released" {
			want[home] = 0
		}
		for _, l := range Snapshot(c.view(), c.seen, c.now, c.cfg).Loads() {
			if got := l.Hours.Peak().Compute; got != want[l.Cell] {
				t.Errorf("%s: %s has %v, want %v", state, l.Cell, got, want[l.Cell])
			}
		}
	}
}

// Every placement decision yields a valid note for a migration.
func TestLine(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Repeat(rapid.StringMatching(`[a-zé \n\t]{0,9}`).Draw(t, "text"),
			rapid.IntRange(0, 200).Draw(t, "times"))
		c := command.StartMigration{
			ID: "m", Tenant: "t", Source: "a", Target: "b", Reason: "whale",
			Options: migrate.DefaultOptions(), Order: migrate.DefaultOrder(),
			Why: line(text), Time: 1,
		}
		if err := command.Check(c); err != nil {
			t.Fatal(err)
		}
	})
}

// An evacuation empties a cell without exceeding the limit on concurrent migrations.
func TestEvacuationIsBounded(t *testing.T) {
	c := newCluster(t)
	c.cfg.Placement.FailureReserve = false
	c.apply(command.CreateCell{Cell: "x", Kind: placement.KindPooled, Replicas: 1, Time: c.now})
	c.agent("x1", "x")
	const many = 5 * EvacuationsMax
	for i := range many {
		c.apply(command.CreateTenant{Tenant: cell.TenantID(fmt.Sprintf("t%03d", i)), Time: c.now})
	}
	for range 3 {
		for _, a := range c.step() {
			c.do(a)
		}
	}
	c.apply(command.CreateCell{Cell: "y", Kind: placement.KindPooled, Replicas: 1, Time: c.now})
	c.agent("y1", "y")
	for range 2 {
		for _, a := range c.step() {
			c.do(a)
		}
	}
	c.apply(command.SetCellPhase{
		Cell: "x", Phase: placement.PhaseCordoned, Evacuate: true, Time: c.now,
	})
	for range 3 * many / EvacuationsMax {
		c.advanceTime(evacuationsEvery)
		for _, a := range c.step() {
			c.do(a)
		}
		var live []cell.TenantID
		for m := range c.view().LiveMigrations() {
			if m.State < migrate.CutOver {
				live = append(live, m.Tenant)
			}
		}
		if len(live) > EvacuationsMax {
			t.Fatalf("%d under way", len(live))
		}
		for _, tenant := range live {
			c.advance(tenant, "cut_over")
		}
	}
	if home, _ := c.view().Cell("x"); home.Tenants != 0 {
		t.Errorf("%d tenants are left", home.Tenants)
	}
}
