package sim

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched"
)

var (
	sceneFirst  = flag.Uint64("scenes.first", 1, "the first `seed`")
	sceneCount  = flag.Uint64("scenes.count", 0, "the `number` of generated scenes")
	sceneMix    = flag.String("scenes.mix", mixOriginal, strings.Join(mixes, ", "))
	sceneSweep  = flag.Bool("scenes.sweep", false, "vary the run time and the burst of one scene")
	sceneTraces = flag.String("scenes.traces", "", "trace `files`, separated by commas")
	sceneRows   = flag.Bool("scenes.rows", false, "print each result as JSON")
	sceneRules  = flag.String("scenes.rules", "off,balanced,strict",
		"isolation modes or oracle, each with an optional :kept_max_percent")
)

// score is the result of a scene under one rule.
type score struct {
	shape

	Rule string
	// Isolated is set if Wait, the small tenants' p95, is at most Alone plus the tolerance. Alone is
	// their p95 without floods and without headroom.
	Isolated     bool
	Wait, Alone  float64
	OnTime       float64 // the part of their jobs that start within that limit
	Busy         float64 // the part of the slots
	Started      float64 // the part of the small tenants' jobs that start at all
	BurstWait    float64 // the mean wait of cohortBursts
	Held         int     // by the oracle
	ShareDeficit float64 // see shareDeficit
	IdleMost     int     // see idleMost
	// The p95 waits of short jobs, of tenants with at most two jobs, and of the reservation. -1
	// means too few jobs.
	ShortWait, TwoWait, ReservedWait float64
}

// TestGeneratedScenes reports how often small tenants do not notice a flood, and at what cost.
func TestGeneratedScenes(t *testing.T) {
	rules := strings.Split(*sceneRules, ",")
	scores := map[string][]score{}
	eachScene(t, func(s *scene) {
		alone := s.waitAlone(t)
		for _, rule := range rules {
			x := s.scoreRule(t, rule, alone)
			x.Rule = rule
			scores[rule] = append(scores[rule], x)
			if *sceneRows {
				noError(t, json.NewEncoder(os.Stdout).Encode(x))
			}
		}
	})
	if len(scores) == 0 {
		t.Skip("needs -scenes.count, -scenes.sweep or -scenes.traces")
	}

	for _, rule := range rules {
		logScores(t, scores[rule], scores["off"])
	}
}

// logScores summarizes one rule. off holds the same scenes without headroom, or nothing.
func logScores(t *testing.T, scores, off []score) {
	t.Helper()
	var busy, worse float64
	for i, x := range scores {
		busy += x.Busy
		if len(off) > 0 && x.clearlyWorse(&off[i]) {
			worse++
		}
	}
	scenes := float64(len(scores))
	t.Logf("%s: %.1f%% of the slots are busy", scores[0].Rule, 100*busy/scenes)
	if len(off) > 0 {
		t.Logf("  clearly worse than off in %.1f%% of the scenes", 100*worse/scenes)
	}

	logGroup := func(name string, has func(score) bool) {
		var members, isolated float64
		for _, x := range scores {
			if has(x) {
				members++
			}
			if has(x) && x.Isolated {
				isolated++
			}
		}
		if members > 0 {
			t.Logf("  isolated: %.1f%% of %.0f scenes %s", 100*isolated/members, members, name)
		}
	}
	logGroup("in all", func(score) bool { return true })
	logGroup("with 32 or more slots and bursts of up to an eighth",
		func(x score) bool { return x.Slots >= 32 && 8*x.Burst <= x.Slots })
	logGroup("with under 16 slots", func(x score) bool { return x.Slots < 16 })
	logGroup("whose flood turns long", func(x score) bool { return x.TurnsLong })

	logHangs(t, scores)
	logPrices(t, scores, off)
}

// logHangs reports how often the small tenants cannot keep up beside a hang.
func logHangs(t *testing.T, scores []score) {
	t.Helper()
	if scores[0].Hang == "" {
		return
	}

	var behind, stopped, roomy, roomyBehind float64
	for _, x := range scores {
		behind += oneIf(x.Started < 0.95)
		stopped += oneIf(x.Started < 0.5)
		if x.Slots >= 16 && x.Load <= 0.2 {
			roomy++
			roomyBehind += oneIf(x.Started < 0.95)
		}
	}

	scenes := float64(len(scores))
	t.Logf("  under 95%% of their jobs start in %.1f%% of the scenes, and under half in %.1f%%",
		100*behind/scenes, 100*stopped/scenes)
	t.Logf("  under 95%% start in %.1f%% of %.0f scenes with 16 or more slots and a load of up to 20%%",
		100*roomyBehind/max(1, roomy), roomy)
}

// logPrices reports what floods of short jobs and large bursts pay for the idle slots.
func logPrices(t *testing.T, scores, off []score) {
	t.Helper()
	var busy, slowdowns []float64
	for i, x := range scores {
		if x.Hang == "" && x.Floods > 0 && x.FloodRun < 1 {
			busy = append(busy, x.Busy)
		}
		if len(off) > 0 && off[i].BurstWait > 0 {
			slowdowns = append(slowdowns, x.BurstWait/off[i].BurstWait-1)
		}
	}

	if len(busy) > 0 {
		t.Logf("  %.1f%% of the slots are busy beside floods of jobs under 1 s", 100*meanOf(busy))
	}
	if len(slowdowns) > 0 {
		t.Logf("  large bursts wait %.0f%% longer than with off on average, and at most %.0f%%",
			100*meanOf(slowdowns), 100*slices.Max(slowdowns))
	}
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func meanOf(values []float64) (mean float64) {
	for _, v := range values {
		mean += v / float64(len(values))
	}
	return mean
}

// clearlyWorse reports whether small tenants wait longer by over a tenth plus the tolerance.
func (x *score) clearlyWorse(than *score) bool { return x.Wait > 1.1*than.Wait+x.tolerance() }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eachScene(t *testing.T, do func(*scene)) {
	t.Helper()
	if !slices.Contains(mixes, *sceneMix) {
		t.Fatalf("-scenes.mix is %q, want one of %q", *sceneMix, mixes)
	}

	for i := range *sceneCount {
		do(generateScene(*sceneMix, *sceneFirst+i))
	}
	if *sceneSweep {
		eachSweepScene(do)
	}
	for _, file := range strings.FieldsFunc(*sceneTraces, func(r rune) bool { return r == ',' }) {
		jobs := readTrace(t, file)
		if *sceneMix == mixBursts {
			for _, load := range traceLoads {
				do(wholeTraceScene(filepath.Base(file), jobs, load))
			}
			continue
		}
		for _, slots := range []int{16, 64, 256} {
			for _, factor := range []float64{1, 10} {
				if s := traceScene(filepath.Base(file), jobs, slots, factor); s != nil {
					do(s)
				}
			}
		}
	}
}

// eachSweepScene has fifty tenants use 5% of 64 slots beside a flood of five-minute jobs.
func eachSweepScene(do func(*scene)) {
	for _, run := range []float64{0.3, 1, 1.8, 5, 20, 60} {
		for _, burst := range []int{1, 2, 3, 5, 10} {
			s := newScene(*sceneFirst)
			s.shape = shape{
				Name: "sweep", Slots: 64, Tenants: 50, Load: 0.05, Run: run, FloodRun: 300,
				Tail: "narrow", Burst: burst, Floods: 1, SameClass: true,
			}
			s.setPeriod()
			s.addSmall()
			s.addOthers()
			do(s)
		}
	}
}

// play returns the records. Jobs that have not started or ended by the end do so then.
func (s *scene) play(t *testing.T, jobs []Job, p Policy) []Record {
	t.Helper()
	until := seconds(s.To + s.tolerance())
	run, err := Simulate(&Scenario{
		Name: s.Name, Unit: cell.UnitSlotSeconds, Workers: s.workers(), Jobs: jobs, Until: until,
	}, p, nil)
	noError(t, err)
	for i := range run.Records {
		r := &run.Records[i]
		if r.State == StateWaiting {
			r.Start = until
		}
		r.End = min(until, r.Start+r.Job.Service)
	}
	return run.Records
}

func (s *shape) tolerance() float64 { return max(1, s.Run/10) }

func (s *scene) waitAlone(t *testing.T) float64 {
	t.Helper()
	jobs := slices.DeleteFunc(slices.Clone(s.jobs), func(j Job) bool { return j.Cohort == cohortFlood })
	return p95Of(s.waits(s.play(t, jobs, s.policy(t, sched.IsolationOff, 0)), cohortSmall))
}

func (s *scene) scoreRule(t *testing.T, rule string, alone float64) score {
	t.Helper()
	name, percent, given := strings.Cut(rule, ":")
	kept := int(sched.DefaultConfig().KeptMaxPercent)
	if given {
		var err error
		kept, err = strconv.Atoi(percent)
		noError(t, err)
	}
	if name == "oracle" {
		if s.Budget {
			t.Fatal("the oracle does not support budgets")
		}
		return s.scoreOracle(t, s.Slots*kept/100+s.Reserved, alone)
	}
	mode, err := sched.ParseIsolation("rule", name)
	noError(t, err)
	records := s.play(t, s.jobs, s.policy(t, mode, kept))
	x := s.score(records, alone)
	s.scoreGuarantees(records, &x)
	return x
}

func (s *scene) score(records []Record, alone float64) score {
	waits, limit := s.waits(records, cohortSmall), alone+s.tolerance()
	x := score{shape: s.shape, Wait: p95Of(waits), Alone: alone}
	x.Isolated = x.Wait <= limit
	x.OnTime = float64(sort.SearchFloat64s(waits, limit)) / float64(max(1, len(waits)))
	for _, r := range records {
		if r.Job.Cohort == cohortSmall && r.Job.Arrival >= seconds(s.From) && r.State != StateWaiting {
			x.Started += 1 / float64(len(waits))
		}
		x.Busy += max(0, min(r.End.Seconds(), s.To)-max(r.Start.Seconds(), s.From))
	}
	x.Busy /= (s.To - s.From) * float64(s.Slots)

	bursts := s.waits(records, cohortBursts)
	for _, wait := range bursts {
		x.BurstWait += wait / float64(len(bursts))
	}
	return x
}

func (s *scene) scoreGuarantees(records []Record, x *score) {
	uses := s.sampleUses(records)
	x.ShareDeficit, x.IdleMost = s.shareDeficit(uses), s.idleMost(uses)
	x.ShortWait = p95Of(s.waits(records, cohortShort))
	x.TwoWait = p95Of(s.waits(withAtMostTwo(records), cohortSmall))
	x.ReservedWait = p95Of(s.waits(records, cohortReserved))
}

// waits returns a cohort's sorted waits during the floods.
func (s *scene) waits(records []Record, cohort string) []float64 {
	var waits []float64
	for _, r := range records {
		if r.Job.Cohort == cohort && r.Job.Arrival >= seconds(s.From) {
			waits = append(waits, r.Wait().Seconds())
		}
	}
	slices.Sort(waits)
	return waits
}

func p95Of(sorted []float64) float64 {
	if len(sorted) < 20 {
		return -1
	}
	return sorted[len(sorted)*95/100]
}

// withAtMostTwo returns the jobs whose tenant had at most one other from their arrival until a
// second later.
func withAtMostTwo(records []Record) []Record {
	arrivals, ends := map[*Traits][]time.Duration{}, map[*Traits][]time.Duration{}
	records = slices.DeleteFunc(slices.Clone(records), func(r Record) bool {
		return r.Job.Cohort != cohortSmall
	})
	for _, r := range records {
		arrivals[r.Job.Traits] = append(arrivals[r.Job.Traits], r.Job.Arrival)
		ends[r.Job.Traits] = append(ends[r.Job.Traits], r.End)
	}
	for _, times := range ends {
		slices.Sort(times)
	}
	return slices.DeleteFunc(records, func(r Record) bool {
		arrived, _ := slices.BinarySearch(arrivals[r.Job.Traits], r.Job.Arrival+time.Second)
		ended, _ := slices.BinarySearch(ends[r.Job.Traits], r.Job.Arrival)
		return arrived-ended > 2
	})
}
