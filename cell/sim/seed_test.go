package sim_test

import (
	"math"
	"reflect"
	"testing"

	"github.com/fairlead/fairlead/cell/sim"
)

// Another seed redraws the workload, the same seed reproduces it, and fixed values stay.
func TestReseed(t *testing.T) {
	const text = "workers: {slots: 2}\nseed: 7\ncohorts:\n  - name: a\n" +
		"    arrivals: {poisson: 20, until: 3s}\n    service: {uniform: [1ms, 2s]}\n"
	load := func(seed uint64) *sim.Scenario {
		t.Helper()
		s, err := sim.LoadSeeded("drawn", []byte(text), nil, &seed)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	own, err := sim.LoadSeeded("drawn", []byte(text), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if same := load(7); !reflect.DeepEqual(same, own) {
		t.Error("passing the scenario's own seed changed it")
	}
	if other := load(8); other.Seed != 8 || reflect.DeepEqual(other.Jobs, own.Jobs) {
		t.Error("a different seed produced the same scenario")
	}
	for _, name := range []string{"quiet-and-bulk-500ms", "three-hundred"} {
		plain, err := sim.BuiltinSeeded(name, nil)
		if err != nil {
			t.Fatal(err)
		}
		seeded, err := sim.BuiltinSeeded(name, new(uint64(42)))
		if err != nil || seeded.Seed != 42 || len(seeded.Jobs) != len(plain.Jobs) {
			t.Errorf("%s with a seed: %v", name, err)
		}
	}
	if _, err := sim.LoadSeeded("s", []byte(text), nil, new(uint64(math.MaxUint64))); err == nil {
		t.Error("an out-of-range seed was accepted")
	}
}

// A scenario that loads can be given another seed, however it was saved.
func TestReseedReadsWhatLoads(t *testing.T) {
	const text = "cohorts: [{name: a, arrivals: {at: 0s, jobs: 1}, service: 1s}]\n" +
		"workers: {slots: 1}\n"
	for _, saved := range []string{"\ufeff" + text, "---\n---\n" + text} {
		s, err := sim.LoadSeeded("s", []byte(saved), nil, new(uint64(7)))
		if err != nil || s.Seed != 7 {
			t.Errorf("%q was not reseeded: %v", saved, err)
		}
	}
}
