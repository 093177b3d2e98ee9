package sim_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cell/sim"
	"github.com/fairlead/fairlead/cell/sim/trace"
)

// files opens files from a map.
func files(texts map[string]string) sim.Opener {
	return func(file string) (io.ReadCloser, error) {
		text, ok := texts[file]
		if !ok {
			return nil, fs.ErrNotExist
		}
		return io.NopCloser(strings.NewReader(text)), nil
	}
}

// everything is a scenario that uses every field.
const everything = `scenario: everything
summary: every key
seed: 5
unit: tokens
backlog_max: 100
until: 1m
workers:
  - {slots: 2, operations: [pdf, mail, pdf]}
  - {slots: 3, group: 64}
cohorts:
  - name: named
    tenants: [ash, elm]
    organization: trees
    class: interactive
    operation: mail
    priority: -2
    preemptible: true
    keys: [{key: db, max: 1}, {key: smtp, max: 10}]
    deadline: 5s
    arrivals:
      - {at: [1s, 0], jobs: 2}
      - {every: 10s, from: 2s, until: 23s}
    service: {per_unit: 2ms}
    actual: 3000000
    cost: {part: 0.5}
  - name: counted
    tenants: {prefix: oak-, count: 12}
    arrivals: {rate: 2, until: 2s}
    service: {mix: [{of: 2, value: 1ms}, {of: 1, value: 5ms}]}
    cost: {uniform: [10, 20]}
  - name: alone
    arrivals: [{poisson: 100, until: 10s}, {ramp: [0, 20], from: 10s, until: 20s}]
    service: {lognormal: {median: 10ms, sigma: 1}}
    actual: {uniform: [1000000, 3000000]}
policy: # the lines of faults in it count from the file's start
  tenants:
    - {id: ash, weight: 3, groups: [2, 64]}
`

// TestLoad loads a scenario that uses every field, and checks the result.
func TestLoad(t *testing.T) {
	s := load(t, everything)
	if s.Name != "everything" || s.Summary != "every key" || s.Seed != 5 ||
		s.Unit != "tokens" || s.BacklogMax != 100 || s.Until != time.Minute {
		t.Errorf("%+v", s)
	}
	if want := []sim.Workers{
		{Slots: 2, Operations: []cell.Operation{"mail", "pdf"}}, {Slots: 3, Group: 64},
	}; !reflect.DeepEqual(s.Workers, want) || s.Slots() != 5 {
		t.Errorf("workers %+v", s.Workers)
	}
	if len(s.Policy.Tenants) != 1 || s.Policy.Tenants[0].Weight != 3000 ||
		s.Policy.Tenants[0].Groups != 1<<63|2 {
		t.Errorf("policy %+v", s.Policy.Tenants)
	}
	cohorts := map[string][]sim.Job{}
	for _, j := range s.Jobs {
		cohorts[j.Cohort] = append(cohorts[j.Cohort], j)
	}
	named := cohorts["named"]
	if len(named) != 2*(4+3) {
		t.Fatalf("%d named jobs", len(named))
	}
	want := sim.Traits{
		Tenant: "elm", Organization: "trees", Class: cell.ClassInteractive, Operation: "mail",
		Cohort:      "named",
		Priority:    -2,
		Preemptible: true,
		Keys:        []cell.ConcurrencyKey{{Key: "db", Max: 1}, {Key: "smtp", Max: 10}},
	}
	j := named[13]
	if !reflect.DeepEqual(*j.Traits, want) || j.Arrival != 22*time.Second || j.Service != 6*ms ||
		j.Actual != 3_000_000 ||
		j.Cost != 1_500_000 || j.Deadline != 27*time.Second || j.ID != 13 {
		t.Errorf("the last named job is %+v of %+v", j, *j.Traits)
	}
	a, b := named[1], named[2]
	if a.Tenant != "ash" || b.Tenant != "elm" || a.Arrival != 0 || b.Arrival != 0 {
		t.Errorf("simultaneous jobs are not ordered by tenant: %+v, %+v", a, b)
	}
	counted := cohorts["counted"]
	count := map[time.Duration]int{}
	for i, j := range counted {
		count[j.Service]++
		if j.Arrival != time.Duration(i/12)*500*ms || j.Tenant != fmt.Sprintf("oak-%02d", i%12+1) ||
			j.Cost < 10 || j.Cost > 20 || j.Class != cell.ClassBatch {
			t.Errorf("counted job %d is %+v of %+v", i, j, *j.Traits)
		}
	}
	if len(counted) != 48 || count[ms] != 32 || count[5*ms] != 16 {
		t.Errorf("%d counted jobs, services %v", len(counted), count)
	}
	alone := cohorts["alone"]
	early := slices.IndexFunc(alone, func(j sim.Job) bool { return j.Arrival >= 10*time.Second })
	if early < 900 || early > 1100 || len(alone)-early != 100 {
		t.Errorf("%d jobs at random at 100 a second, then %d of a ramp", early, len(alone)-early)
	}
	// Half of a ramp's jobs arrive within 1/sqrt(2) of its duration.
	if mid := alone[early+50].Arrival; mid < 17*time.Second || mid > 17200*ms {
		t.Errorf("the middle of the ramp is at %v", mid)
	}
	logs := 0.0
	for _, j := range alone {
		logs += math.Log(float64(j.Service) / float64(10*ms))
		if j.Service%time.Microsecond != 0 || j.Actual < 1_000_000 || j.Actual > 3_000_000 {
			t.Errorf("%+v", j)
		}
	}
	if mean := logs / float64(len(alone)); math.Abs(mean) > 0.1 {
		t.Errorf("the logarithms of the services are %.3f from the median's on average", mean)
	}
}

// The seed determines the workload, and changing one cohort does not affect the others.
func TestSeeds(t *testing.T) {
	one := load(t, everything)
	again := load(t, everything)
	other := load(t, strings.Replace(everything, "seed: 5", "seed: 6", 1))
	if !reflect.DeepEqual(one, again) || reflect.DeepEqual(one.Jobs, other.Jobs) {
		t.Error("the seed does not determine the workload")
	}
	alone := func(s *sim.Scenario) (out []time.Duration) {
		for _, j := range s.Jobs {
			if j.Cohort == "alone" {
				out = append(out, j.Arrival, j.Service)
			}
		}
		return out
	}
	more := load(t, strings.Replace(everything, "rate: 2,", "rate: 3,", 1))
	if !slices.Equal(alone(one), alone(more)) {
		t.Error("one cohort's jobs depend on another cohort")
	}
}

// An invalid scenario is rejected with the problem and its position.
func TestLoadRejects(t *testing.T) {
	const cohort = "workers: [{slots: 1}]\ncohorts:\n  - "
	for name, c := range map[string]struct {
		text string
		says string
	}{
		"empty":         {"", "s.yaml:1: cohorts are missing"},
		"no YAML":       {"a: [", "s.yaml:1: did not find expected node content"},
		"a list":        {"- a", "s.yaml:1: is not a mapping"},
		"nothing to do": {"workers: [{slots: 1}]", "s.yaml:1: cohorts are missing"},
		"no workers": {
			"cohorts: [{name: a, arrivals: {at: 0s}, service: 1ms}]", "workers are missing",
		},
		"unknown": {
			"seed: 1\nworker: [{slots: 1}]\n",
			"s.yaml:2: worker is not a known key: did you mean workers?",
		},
		"unknown below": {
			cohort + "{name: a, arrival: {at: 0s}, service: 1ms}",
			"s.yaml:3: cohorts[0].arrival is not a known key: did you mean arrivals?",
		},
		"twice": {"seed: 1\nseed: 2\n", "s.yaml:2: seed appears twice"},
		"seed": {
			"seed: -1\n", `s.yaml:1: seed is "-1", outside 0 to 9223372036854775807`,
		},
		"slots": {
			"workers: [{slots: 0}]\n", `workers[0].slots is "0", outside 1 to 100000`,
		},
		"no slots": {
			"workers: [{operations: [a]}]\n", "s.yaml:1: workers[0].slots is missing",
		},
		"operation": {
			"workers: [{slots: 1, operations: [a b]}]\n",
			`workers[0].operations[0] "a b" has " " at byte 1`,
		},
		"group": {
			"workers: [{slots: 1, group: 65}]\n",
			`s.yaml:1: workers[0].group is "65", outside 1 to 64`,
		},
		"no name": {
			cohort + "{arrivals: {at: 0s}, service: 1ms}", "cohorts[0].name is missing",
		},
		"no arrivals": {
			cohort + "{name: a, service: 1ms}", "cohorts[0].arrivals are missing",
		},
		"no service": {
			cohort + "{name: a, arrivals: {at: 0s}}", "cohorts[0].service is missing",
		},
		"no actual": {
			cohort + "{name: a, arrivals: {at: 0s}, service: {per_unit: 1ms}}",
			"cohorts[0].actual is missing, but the run time is derived from it",
		},
		"class": {
			cohort + "{name: a, class: system, arrivals: {at: 0s}, service: 1ms}",
			`cohorts[0].class "system" is not a class`,
		},
		"tenants": {
			cohort + "{name: a, tenants: {count: 3}, arrivals: {at: 0s}, service: 1ms}",
			"cohorts[0].tenants have no prefix or no count",
		},
		"keys": {
			cohort + "{name: a, keys: [{key: db}], arrivals: {at: 0s}, service: 1ms}",
			"cohorts[0].keys[0] has no key or no max",
		},
		"too many keys": {
			cohort + "{name: a, keys: [" + strings.Repeat("{key: a, max: 1},", 5) +
				"], arrivals: {at: 0s}, service: 1ms}",
			"are 5, but the limit is 4",
		},
		"truth": {
			cohort + "{name: a, preemptible: maybe, arrivals: {at: 0s}, service: 1ms}",
			`preemptible is "maybe"`,
		},
		"time": {
			cohort + "{name: a, arrivals: {at: soon}, service: 1ms}",
			`s.yaml:3: cohorts[0].arrivals.at is "soon", which is not a duration`,
		},
		"no pattern": {
			cohort + "{name: a, arrivals: {jobs: 3}, service: 1ms}", "has 0 patterns",
		},
		"two patterns": {
			cohort + "{name: a, arrivals: {at: 0s, rate: 3}, service: 1ms}", "has 2 patterns",
		},
		"endless": {
			cohort + "{name: a, arrivals: {rate: 3}, service: 1ms}", "ends before it begins",
		},
		"never": {
			cohort + "{name: a, arrivals: {every: 0s, until: 1s}, service: 1ms}",
			"arrivals.every is 0",
		},
		"ramp": {
			cohort + "{name: a, arrivals: {ramp: [1], until: 1s}, service: 1ms}",
			"arrivals.ramp is not two rates",
		},
		"rate": {
			cohort + "{name: a, arrivals: {rate: nan, until: 1s}, service: 1ms}", `rate is "nan"`,
		},
		"too many": {
			cohort + "{name: a, arrivals: {rate: 1000000, until: 1h}, service: 1ms}",
			"use fewer jobs",
		},
		"service of nothing": {
			cohort + "{name: a, arrivals: {at: 0s}, service: 0}", "service is 0",
		},
		"two services": {
			cohort + "{name: a, arrivals: {at: 0s}, service: {uniform: [1ms, 2ms], per_unit: 1ms}}",
			"is not one value",
		},
		"uniform": {
			cohort + "{name: a, arrivals: {at: 0s}, service: {uniform: [2ms, 1ms]}}",
			"is not two numbers in order",
		},
		"lognormal": {
			cohort + "{name: a, arrivals: {at: 0s}, service: {lognormal: {sigma: 1}}}",
			"has no median",
		},
		"mix": {
			cohort + "{name: a, arrivals: {at: 0s}, service: {mix: [{of: 1}]}}",
			"has no of or no value",
		},
		"cost": {
			cohort + "{name: a, arrivals: {at: 0s}, service: 1ms, cost: 1.5}",
			`cost is "1.5", outside 1`,
		},
		"policy": {
			"seed: 1\npolicy:\n  tenants:\n    - {id: a, wait: 3}\nworkers: [{slots: 1}]\n",
			"s.yaml:4: tenants[0].wait is not a known key",
		},
		"policy in a line": {
			"seed: 1\npolicy: {quantums: 3}\nworkers: [{slots: 1}]\n",
			"s.yaml:2: quantums is not a known key",
		},
		"no such policy": {
			"policy: other.yaml\n", "policy cannot be read: file does not exist",
		},
		"policy of a file": {"policy: bad.yaml\n", "bad.yaml:1: quantums is not a known key"},
		"no such trace": {
			"trace: {file: other.csv}\n", "trace.file cannot be opened: file does not exist",
		},
		"trace of nothing": {"trace: {form: csv}\n", "trace.file is missing"},
		"form": {
			"trace: {file: day.csv, form: xml}\n", `trace.form "xml" is not a trace format`,
		},
		"bad trace": {"trace: {file: bad.csv}\n", "bad.csv:2: arrival_ms"},
		"both": {
			cohort + "{name: a, arrivals: {at: 0s}, service: 1ms}\ntrace: {file: day.csv}\n",
			"trace cannot be combined with cohorts",
		},
		"all at once": {"seed: x\nuntil: y\n", "s.yaml:2: until"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := sim.LoadSeeded("s.yaml", []byte(c.text), files(map[string]string{
				"bad.yaml": "quantums: 3\n", "day.csv": "arrival_ms,tenant,service_ms\n0,a,1\n",
				"bad.csv": "arrival_ms,tenant,service_ms\nx,a,1\n",
			}), nil)
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v\nwant: %s", err, c.says)
			}
		})
	}
	_, err := sim.LoadSeeded("s.yaml", []byte("seed: x\nuntil: y\n"), nil, nil)
	e, ok := errors.AsType[*document.FaultsError](err)
	if !ok || len(e.Faults) != 2 || e.Faults[0].Line != 1 || e.Faults[0].Field != "seed" {
		t.Errorf("%v", err)
	}
	if _, err := sim.LoadSeeded("s.yaml", []byte("trace: {file: day.csv}\n"), nil, nil); err == nil {
		t.Error("a file was opened without an opener")
	}
}

// TestReferences reads a trace and a policy that a scenario names, and a scenario that is written
// as JSON.
func TestReferences(t *testing.T) {
	open := files(map[string]string{
		"day.csv": "arrival_ms,tenant,service_ms\n0,a,40\n50,a,39\n100,b,1\n",
		"p.yaml":  "tenants: [{id: a, weight: 2}]\n",
	})
	s, err := sim.LoadSeeded("day",
		[]byte(`{"trace": {"file": "day.csv"}, "policy": "p.yaml", "until": "1s"}`), open, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Jobs) != 3 || s.Name != "day" || s.Slots() != 1 || len(s.Notes) != 1 ||
		s.Policy.Tenants[0].Weight != 2000 {
		t.Errorf("%+v", s)
	}
	s, err = sim.LoadSeeded("day", []byte(`{"workers": [{"slots": 7}], "trace": {"file": "day.csv"}, "policy": {"quantum": 3000}, "seed": 1}`), open, nil)
	if err != nil || s.Slots() != 7 || s.Policy.Sched.Quantum != 3000 {
		t.Errorf("%v: %+v", err, s)
	}
}

// A trace without tenants gets them from its own seed, or else from the scenario's, in any order of
// fields.
func TestTraceSeed(t *testing.T) {
	open := files(map[string]string{
		"t.csv": "TIMESTAMP,ContextTokens,GeneratedTokens\n" +
			strings.Repeat("2023-11-16 18:15:46,1,1\n", 100),
	})
	tenants := func(text string) (out []string) {
		s, err := sim.LoadSeeded("t", []byte(text), open, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, j := range s.Jobs {
			out = append(out, j.Tenant)
		}
		return out
	}
	before := tenants("seed: 3\ntrace: {file: t.csv}\n")
	after := tenants("trace: {file: t.csv}\nseed: 3\n")
	own := tenants("trace: {file: t.csv, seed: 3}\nseed: 4\n")
	other := tenants("trace: {file: t.csv}\nseed: 4\n")
	if !slices.Equal(before, after) || !slices.Equal(before, own) || slices.Equal(before, other) {
		t.Errorf("%v\n%v\n%v\n%v", before, after, own, other)
	}
}

// TestBuiltins loads every built-in scenario.
func TestBuiltins(t *testing.T) {
	for _, name := range sim.Builtins() {
		if sim.BuiltinSummary(name) == "" {
			t.Errorf("%s has no description", name)
		}
		if name == "two-million-export" || name == "masked-percentile" {
			continue // millions of jobs, which other tests read
		}
		s := builtin(t, name)
		if s.Name != name || s.Summary != sim.BuiltinSummary(name) || s.Policy == nil {
			t.Errorf("%s is %s: %s", name, s.Name, s.Summary)
		}
	}
	var f *cell.FieldError
	_, err := sim.BuiltinSeeded("../load", nil)
	if !errors.As(err, &f) || sim.BuiltinSummary("../load") != "" {
		t.Errorf("%v", err)
	}
}

// TestSimulateRejects has scenarios and policies that cannot be simulated.
func TestSimulateRejects(t *testing.T) {
	fine := func() *sim.Scenario {
		return load(t,
			"workers: [{slots: 1}]\n"+
				"cohorts: [{name: a, arrivals: {at: 0s, jobs: 2}, service: 1ms}]\n")
	}
	fifo, err := sim.PolicyNamed("fifo")
	if err != nil {
		t.Fatal(err)
	}
	for name, harm := range map[string]func(*sim.Scenario){
		"no workers":  func(s *sim.Scenario) { s.Workers = nil },
		"no slots":    func(s *sim.Scenario) { s.Workers[0].Slots = 0 },
		"backlog":     func(s *sim.Scenario) { s.BacklogMax = -1 },
		"until":       func(s *sim.Scenario) { s.Until = -1 },
		"no tenant":   func(s *sim.Scenario) { s.Jobs[0].Traits = nil },
		"class":       func(s *sim.Scenario) { s.Jobs[0].Class = 9 },
		"order":       func(s *sim.Scenario) { s.Jobs[0].ID = 5 },
		"service":     func(s *sim.Scenario) { s.Jobs[1].Service = 0 },
		"far away":    func(s *sim.Scenario) { s.Jobs[1].Arrival = trace.TimeMax + 1 },
		"deadline":    func(s *sim.Scenario) { s.Jobs[1].Arrival, s.Jobs[1].Deadline = ms, ms },
		"cost":        func(s *sim.Scenario) { s.Jobs[1].Cost = -1 },
		"actual cost": func(s *sim.Scenario) { s.Jobs[1].Actual = cell.CostMax + 1 },
	} {
		s := fine()
		harm(s)
		var f *cell.FieldError
		if _, err := sim.Simulate(s, fifo, nil); !errors.As(err, &f) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, name := range []string{
		"", "lifo", "capped-rr:", "capped-rr:0", "capped-rr:x", "fifo:2",
	} {
		var f *cell.FieldError
		if _, err := sim.PolicyNamed(name); !errors.As(err, &f) || f.Field != "policy" {
			t.Errorf("policy %q: %v", name, err)
		}
	}
	done := 0
	s := load(t,
		"workers: [{slots: 9}]\n"+
			"cohorts: [{name: a, arrivals: {at: 0s, jobs: 10000}, service: 1ms}]\n")
	if _, err := sim.Simulate(s, fifo, func(n, all int) {
		if n <= done || all != 10_000 {
			t.Errorf("%d of %d after %d", n, all, done)
		}
		done = n
	}); err != nil || done != 10_000 {
		t.Errorf("%v: %d of the jobs are done", err, done)
	}
}

func TestTenantsOfACohort(t *testing.T) {
	for tenants, want := range map[string][]string{
		`3`:                     {"shop-1", "shop-2", "shop-3"},
		`{prefix: s, count: 2}`: {"s1", "s2"},
		`["3", "a, b"]`:         {"3", "a, b"},
		`[3]`:                   {"3"},
		`acme`:                  {"acme"},
	} {
		s := load(t, "workers: [{slots: 1}]\n"+
			"cohorts: [{tenants: "+tenants+", name: shop, arrivals: {at: 0s}, service: 1ms}]\n")

		var got []string
		for _, j := range s.Jobs {
			got = append(got, j.Tenant)
		}
		if !slices.Equal(got, want) {
			t.Errorf("tenants: %s gives %q, want %q", tenants, got, want)
		}
	}
}

// Each of these could be read as one tenant, but probably means something else.
func TestAmbiguousTenantsOfACohort(t *testing.T) {
	for tenants, remedy := range map[string]string{
		`"5"`: "[5]", `'5'`: "[5]", `5.0`: "[5]", `1e3`: "[5]", `08`: "[5]", `!!str 5`: "[5]",
		`1,000`: "[ash, elm]", `ash, elm`: "[ash, elm]", `[]`: "at least one",
	} {
		_, err := sim.LoadSeeded("s.yaml", []byte("workers: [{slots: 1}]\ncohorts:\n"+
			"- name: shop\n  tenants: "+tenants+"\n  arrivals: {at: 0s}\n  service: 1ms\n"),
			nil, nil)

		message := fmt.Sprint(err)
		if !strings.Contains(message, "s.yaml:4: cohorts[0].tenants") ||
			!strings.Contains(message, remedy) {
			t.Errorf("tenants: %s gives %v, want an error with %q", tenants, err, remedy)
		}
	}
}

// A policy whose tenant differs from the jobs' only in letter case is reported.
func TestPolicyForUnknownTenant(t *testing.T) {
	s := load(t, "workers: [{slots: 1}]\n"+
		"cohorts: [{name: acme, arrivals: {at: 0s}, service: 1ms}]\n"+
		"policy: {tenants: [{id: Acme, weight: 2}, {id: globex}]}\n")
	for policy, want := range map[string]int{sim.PolicyFairlead: 1, sim.PolicyFIFO: 0} {
		p, err := sim.PolicyNamed(policy)
		if err != nil {
			t.Fatal(err)
		}
		run, err := sim.Simulate(s, p, nil)
		if err != nil || len(run.Notes) != want ||
			want > 0 && !strings.Contains(run.Notes[0], "Acme, which has no jobs; acme has jobs") {
			t.Errorf("%s: %q, %v", policy, run.Notes, err)
		}
	}
}

// The policy off is the scenario's own policy without isolation, and leaves that policy as it was.
func TestPolicyOff(t *testing.T) {
	const workload = "workers: [{slots: 8}]\ncohorts:\n" +
		"- {name: acme, arrivals: {at: 0s, jobs: 80}, service: 10s}\n" +
		"- {name: globex, arrivals: {at: 5s, jobs: 40}, service: 10s}\n"
	starts := func(s *sim.Scenario, name string) (times []time.Duration) {
		for _, r := range simulate(t, s, name).Records {
			times = append(times, r.Start)
		}
		return times
	}

	s := load(t, workload+"policy: {tenants: [{id: globex, weight: 3}]}\n")
	off := load(t, workload+"policy: {isolation: off, tenants: [{id: globex, weight: 3}]}\n")
	want := starts(off, sim.PolicyFairlead)
	if !slices.Equal(starts(s, sim.PolicyOff), want) {
		t.Error("the policy off differs from isolation: off")
	}
	if slices.Equal(starts(s, sim.PolicyFairlead), want) {
		t.Error("the scenario's own policy holds no slots")
	}
}
