package fairness

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// variations is how often a block runs: once as written, then with other numbers and names.
// casesVar raises it.
const variations, variationsMax = 2, 10

// TestScripts runs the scripts in testdata. A block first runs with each variable's lowest value
// and the written names. It then runs with random values, and with names that sort differently. The
// output must be the same. The commands are:
//
//	vary N=5..50 r=10ms..2s         variables: $N and $r stand for a value of the range below
//	cell [fifo] [parts=3:2] [lend=100:100] [borrow=100:100] [after=0s:0s] [preempt=0s:0s]
//	    [burst=1s:10s] [quantum=N]
//	org NAME [weight=1] [reserve=0:2.5] [limit=3]
//	                                rates are in slots; reserve is interactive:batch
//	tenant NAME [org=NAME] [weight=1] [reserve=0:2.5] [limit=3] [credit=max:refill:extra]
//	    [running=N] [starts=N/120s] [jobs=N] [hand=1,2]
//	worker NAME slots=N [prefetch=N] [ops=a,b] [classes=batch] [tenant=NAME] [lease=30s]
//	    [stops=1s] [group=N]
//	submit TENANT [N] [class=batch] [op=a] [run=1s] [cost=N|run] [priority=N] [deadline=10s]
//	    [delay=1s] [key=k:2,l:5] [preemptible] [fails=N] [kills] [attempts=N] [idem=K]
//	run 10s [restarts=1s] [order|firstN|times|counts|seconds]
//	                                what started since the last run. restarts is how often a new
//	                                leader begins from a snapshot meanwhile. Times may be sums and
//	                                products: 60s+3*$r
//	want wait JOB <= 2*$r           prints nothing on success. A job has a wait. A TENANT or
//	                                TENANT/key has, for the last run, a share in percent, slot
//	                                time, a count of starts and peak concurrency, and current
//	                                counts of running, waiting and succeeded jobs. A CLASS has the
//	                                slots that it held.
//	kill|drain|deaf|hear WORKER
//	lose [applied]                  the next entry gets lost, or is in the log unknown to its
//	                                leader
//	commit 10ms                     how long an entry takes
//	restart                         a new leader from a snapshot
//	cancel|retry|state|why JOB
//	check JOB STATE [attempts=N] [failed=N] [lost=N] [charged=1s]
//	                                prints nothing on success
//	use                             the slots in use by class
func TestScripts(t *testing.T) {
	testenv.RunScripts(t, func(t *testing.T) testenv.Interpreter {
		if path.Base(t.Name()) == "restart" {
			testenv.NeedFull(t, "it restores a cell many times")
		}
		return func(b testenv.Block) string { return runBlock(t, b.Title, b.Commands) }
	})
}

// runBlock runs all variations of a block, and returns the first one's output.
func runBlock(t *testing.T, title string, commands []string) string {
	t.Helper()
	n := variations
	if os.Getenv(casesVar) != "" {
		n = variationsMax
	} else if sampled() {
		n = 1
	}
	var answer string
	for seed := range uint64(n) {
		s := newScript(t, seed)
		got := s.play(commands)
		if seed == 0 {
			answer = got
		} else if got != answer {
			t.Errorf("%s\nanswers otherwise with %v:\n%s\nthan as it is written:\n%s",
				title, s.values, got, answer)
		}
	}
	return answer
}

// script is one run of a block.
type script struct {
	t      *testing.T
	rng    *rand.Rand
	seed   uint64
	values map[string]string // by variable name
	other  map[string]string // names that the cell sees, by the names as written
	named  map[string]int    // jobs so far, by tenant
	jobs   map[string]*plan
	r      *rig
	last   int          // starts until the end of the last run
	shown  int          // starts until the end of the one before
	since  cell.Instant // when the last run began
}

func newScript(t *testing.T, seed uint64) *script {
	return &script{
		t: t, rng: rand.New(rand.NewPCG(seed, 11)), seed: seed, values: map[string]string{},
		other: map[string]string{}, named: map[string]int{}, jobs: map[string]*plan{},
	}
}

func (s *script) play(commands []string) string {
	var out strings.Builder
	for _, line := range commands {
		if rest, ok := strings.CutPrefix(line, "vary "); ok {
			s.vary(strings.Fields(rest))
			continue
		}
		// The order does not matter, because no variable's name is a prefix of another's.
		for name, v := range s.values {
			line = strings.ReplaceAll(line, "$"+name, v)
		}
		if answer := s.do(parse(s.t, line)); answer != "" {
			fmt.Fprintf(&out, "%s\n", strings.TrimSpace(s.asWritten(answer)))
		}
	}
	return strings.TrimSpace(out.String())
}

// vary draws a value for each variable.
func (s *script) vary(ranges []string) {
	s.t.Helper()
	for _, text := range ranges {
		name, values, _ := strings.Cut(text, "=")
		least, most, ok := strings.Cut(values, "..")
		if !ok || len(name) != 1 {
			s.t.Fatalf("%q is not a one-letter variable with a range", text)
		}
		if s.seed == 0 {
			s.values[name] = least
			continue
		}
		if a, err := strconv.ParseInt(least, 10, 64); err == nil {
			b, err := strconv.ParseInt(most, 10, 64)
			if err != nil {
				s.t.Fatal(err)
			}
			s.values[name] = strconv.FormatInt(a+s.rng.Int64N(b-a+1), 10)
			continue
		}
		a, b := duration(s.t, least), duration(s.t, most)
		s.values[name] = (a +
			time.Duration(s.rng.Int64N(int64((b-a)/time.Millisecond)+1))*time.Millisecond).String()
	}
}

// name returns the name that the cell sees for one in the script.
func (s *script) name(written string) string {
	if written == "" || s.seed == 0 {
		return written
	}
	if s.other[written] == "" {
		s.other[written] = fmt.Sprintf("%c%d-%s",
			'a'+s.rng.IntN(26), s.rng.IntN(10), strings.ToLower(written))
	}
	return s.other[written]
}

// asWritten turns the cell's names into those of the script.
func (s *script) asWritten(text string) string {
	for written, other := range s.other { // order-free: no other name is part of another
		text = strings.ReplaceAll(text, other, written)
	}
	return text
}

// args is a command: its words, and the settings among them.
type args struct {
	t     *testing.T
	words []string
	set   map[string]string
}

func parse(t *testing.T, line string) args {
	a := args{t: t, set: map[string]string{}}
	for w := range strings.FieldsSeq(line) {
		name, v, ok := strings.Cut(w, "=")
		if ok && name != "" && name != "<" && name != ">" {
			a.set[name] = v
		} else {
			a.words = append(a.words, w)
		}
	}
	return a
}

func (a args) word(i int) string {
	if i < len(a.words) {
		return a.words[i]
	}
	return ""
}

func (a args) has(word string) bool { return slices.Contains(a.words[1:], word) }

func (a args) text(name, otherwise string) string {
	if v, ok := a.set[name]; ok {
		return v
	}
	return otherwise
}

func (a args) int(name string, otherwise int64) int64 {
	a.t.Helper()
	v, ok := a.set[name]
	if !ok {
		return otherwise
	}
	return integer(a.t, v)
}

func (a args) duration(name, otherwise string) time.Duration {
	a.t.Helper()
	return duration(a.t, a.text(name, otherwise))
}

// pair parses the values for the interactive and batch classes.
func (a args) pair(name, otherwise string) [2]string {
	a.t.Helper()
	x, y, ok := strings.Cut(a.text(name, otherwise), ":")
	if !ok {
		a.t.Fatalf("%s=%s is not a pair", name, a.set[name])
	}
	return [2]string{x, y}
}

// integer reads a sum of products.
func integer(t *testing.T, text string) int64 {
	t.Helper()
	sum := int64(0)
	for term := range strings.SplitSeq(text, "+") {
		product := int64(1)
		for factor := range strings.SplitSeq(term, "*") {
			n, err := strconv.ParseInt(factor, 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			product *= n
		}
		sum += product
	}
	return sum
}

// float reads a product.
func float(t *testing.T, text string) float64 {
	t.Helper()
	product := 1.0
	for factor := range strings.SplitSeq(text, "*") {
		f, err := strconv.ParseFloat(factor, 64)
		if err != nil {
			t.Fatal(err)
		}
		product *= f
	}
	return product
}

// duration reads a sum of products of numbers and durations: 60s+3*100ms.
func duration(t *testing.T, text string) time.Duration {
	t.Helper()
	var sum time.Duration
	for term := range strings.SplitSeq(text, "+") {
		product, unit := 1.0, time.Duration(0)
		for factor := range strings.SplitSeq(term, "*") {
			if f, err := strconv.ParseFloat(factor, 64); err == nil {
				product *= f
				continue
			}
			d, err := time.ParseDuration(factor)
			if err != nil {
				t.Fatal(err)
			}
			unit = d
		}
		sum += time.Duration(product * float64(unit))
	}
	return sum
}
