package testenv

import (
	"flag"
	"runtime"
	"testing"
)

const (
	// sampleChecks is the number of cases per property in a sample. A full run has rapid's 100.
	sampleChecks = "30"
	fixedSeed    = "20261130"
	// ballastBytes delays garbage collections. Model tests allocate heavily on a tiny live heap,
	// and would otherwise collect hundreds of times a second. Unlike a higher GOGC, the ballast
	// does not multiply the memory of tests with large heaps.
	ballastBytes = 16 << 20
)

// Size returns full in a full run, and sample otherwise.
func Size[T any](sample, full T) T {
	if Full() {
		return full
	}
	return sample
}

// Seeds is like [Size] for the seeds of a generated test, but a [Brief] full run gets brief. A
// threshold over fewer seeds is missed by chance more often, so such a test must be deterministic.
func Seeds[T any](sample, brief, full T) T {
	if Brief() {
		return Size(sample, brief)
	}
	return Size(sample, full)
}

// Named reports whether tests were selected with -run. A selected test should run even if it is not
// in the sample.
func Named() bool { return flag.Lookup("test.run").Value.String() != "" }

// NeedFull skips a long test, unless FAIRLEAD_FULL is set or -run selects it.
func NeedFull(tb testing.TB, why string) {
	tb.Helper()
	if !Full() && !Named() {
		tb.Skipf("%s: set %s=1, as .ci/run does", why, FullVariable)
	}
}

// FixSeed gives rapid the same cases in every run, so that a new case cannot fail an unrelated
// change. make fuzz and -rapid.seed try others. Call FixSeed or [Run] from TestMain.
func FixSeed() { setDefault("rapid.seed", fixedSeed) }

// Run runs the tests of a CPU-bound package and returns the exit code. It calls [FixSeed]. Unless
// the run is full or -rapid.checks is given, rapid tries only a sample of cases.
func Run(m *testing.M) int {
	FixSeed()
	if !Full() {
		setDefault("rapid.checks", sampleChecks)
	}
	if flag.Lookup("test.bench").Value.String() == "" {
		defer runtime.KeepAlive(make([]byte, ballastBytes))
	}
	return m.Run()
}

// setDefault sets a flag that exists and is not on the command line.
func setDefault(name, value string) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if given || flag.Lookup(name) == nil {
		return
	}
	if err := flag.Set(name, value); err != nil {
		panic(err)
	}
}
