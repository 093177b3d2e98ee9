package bench

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

// part is a share of the server's work, recognised by the names of its functions.
type part struct {
	name      string
	functions *regexp.Regexp
}

const otherPart = "other"

// parts are matched from a sample's innermost frame outwards, so that allocation, hashing and
// system calls are attributed to their callers.
func parts() []part {
	re := regexp.MustCompile
	return []part{
		{"apply", re(`replica\.\(\*Replica\)\.Apply|leader\.\(\*Leader\)\.Applied`)},
		{"entry encoding, decoding", re(`engine\.(Append|Decode)Entry`)},
		{"sealing, scheduling", re(`replica\.\(\*Replica\)\.(seal|run)$`)},
		{"snapshots", re(`(engine|replica)\..*[sS]napshot`)},
		{"log", re(`hashicorp/raft|/control/consensus\.`)},
		{"handlers", re(`cellserver\.(Jobs|Workers)\.`)},
		{"gateway", re(`/dataplane/gateway\.`)},
		{"Connect, protobuf", re(`^connectrpc\.com/`)},
		{"HTTP", re(`^net/http[./]`)},
		{"garbage collection", re(`^runtime\.(gc[A-Z]|bgsweep|bgscavenge|wbBufFlush|.*\.sweep$)`)},
		{"goroutines, stacks", re(`^runtime\.(mcall|schedule|sysmon|newstack|morestack)$`)},
	}
}

// profile is the CPU time of one workload.
type profile struct {
	name    string
	jobs    float64
	cpu     time.Duration
	samples map[string]int // by part
	total   int
}

// countSamples reads the output of pprof -traces: between rules, a count and then a stack.
func countSamples(traces string) (samples map[string]int, total int) {
	samples = map[string]int{}
	all := parts()
	for _, trace := range regexp.MustCompile(`(?m)^-+\+-+$`).Split(traces, -1) {
		count, stack, _ := strings.Cut(strings.TrimSpace(trace), " ")
		if n, err := strconv.Atoi(count); err == nil {
			samples[partOf(all, stack)] += n
			total += n
		}
	}
	return samples, total
}

func partOf(all []part, stack string) string {
	for line := range strings.Lines(stack) {
		function := strings.TrimSuffix(strings.TrimSpace(line), " (inline)")
		for _, p := range all {
			if p.functions.MatchString(function) {
				return p.name
			}
		}
	}
	return otherPart
}

func printShares(w io.Writer, profiles []profile) error {
	out := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	line := func(title, format string, value func(profile) any) {
		fmt.Fprintf(out, "%-25s\t", title)
		for _, p := range profiles {
			fmt.Fprintf(out, format+"\t", value(p))
		}
		fmt.Fprintln(out)
	}
	line("server CPU", "%s", func(p profile) any { return p.name })
	line("for one job", "%.1f µs", func(p profile) any { return 1e6 * p.cpu.Seconds() / p.jobs })
	for _, share := range append(parts(), part{name: otherPart}) {
		line(share.name, "%.0f %%", func(p profile) any {
			return 100 * float64(p.samples[share.name]) / float64(p.total)
		})
	}
	line("samples", "%d", func(p profile) any { return p.total })
	return out.Flush()
}

func TestSamplesCountForTheInnermostPart(t *testing.T) {
	got, total := countSamples(`Type: samples
-----------+-----
         3   runtime.memmove
             x/cell/engine.DecodeEntry
             x/cell/replica.(*Replica).Apply
             github.com/hashicorp/raft.(*Raft).runFSM
-----------+-----
        12   x/cell/replica.(*Replica).seal (inline)
-----------+-----
         1   main.unknown
-----------+-----
`)
	want := map[string]int{"entry encoding, decoding": 3, "sealing, scheduling": 12, otherPart: 1}
	if !maps.Equal(got, want) || total != 16 {
		t.Errorf("counted %v, %d in all; want %v", got, total, want)
	}
}
