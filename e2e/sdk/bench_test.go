package sdk

import (
	"encoding/json"
	"flag"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

var benchJobs = flag.Int("sdk.jobs", 50_000, "jobs in each measurement, at least 2500")

// BenchmarkSubmit compares batches with a raw HTTP loop of the same runtime, in alternating turns.
// The SDK gets all jobs in one call, and also 500 a call.
func BenchmarkSubmit(b *testing.B) {
	for _, language := range []string{"python", "typescript"} {
		b.Run(language, func(b *testing.B) {
			rates := measure(b, language, "submit")
			b.ReportMetric(rates["sdk"], "jobs/s")
			b.ReportMetric(rates["sdk"]/rates["raw"], "x-raw")
			b.ReportMetric(rates["sdk_by_500"]/rates["raw"], "x-raw-by-500")
		})
	}
}

// BenchmarkWork drains a backlog of jobs that do nothing, with 16 slots.
func BenchmarkWork(b *testing.B) {
	for _, language := range []string{"python", "asyncio", "typescript"} {
		for _, prefetch := range []string{"default", "2", "10ms", "200"} {
			b.Run(language+"/prefetch="+prefetch, func(b *testing.B) {
				b.ReportMetric(measure(b, language, "work", prefetch, language)["jobs"], "jobs/s")
			})
		}
	}
}

func measure(b *testing.B, language string, args ...string) (rates map[string]float64) {
	cmd := python(b, "drivers/bench.py")
	if language == "typescript" {
		cmd = command(b, "node", "drivers/bench.mjs")
	}
	cmd.Args = append(append(cmd.Args, strconv.Itoa(*benchJobs)), args...)
	cmd.Env = append(cmd.Env, "FAIRLEAD_BINARY="+harness.Binary(b))
	must(b, json.Unmarshal([]byte(output(b, cmd)), &rates))
	b.ReportMetric(0, "ns/op")
	return rates
}
