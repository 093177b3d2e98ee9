package tenancy_test

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestObjectiveSurvivesTextAndTerms(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		unit := rapid.SampledFrom([]time.Duration{time.Millisecond, time.Second, time.Minute})
		want := tenancy.Objective{
			PPM:    rapid.Int64Range(10_000, 1_000_000).Draw(t, "ppm"),
			Within: unit.Draw(t, "unit") * time.Duration(rapid.IntRange(1, 1440).Draw(t, "n")),
		}
		if got, err := tenancy.ParseObjective("f", want.String()); got != want || err != nil {
			t.Fatalf("%v is read as %v, %v", want, got, err)
		}
		var terms tenancy.Terms
		terms.SetObjective(cell.ClassBatch, want)
		defaults := tenancy.DefaultObjectives()
		if terms.Objective(cell.ClassBatch, defaults) != want ||
			terms.Objective(cell.ClassInteractive, defaults) != defaults[0] {
			t.Fatalf("%v is stored as %v", want, terms)
		}
	})
}

func TestBadObjectives(t *testing.T) {
	for _, text := range []string{
		"", "95%", "95,1m", "0.95%,1m", "101%,1m", "NaN%,1m", "95%,60", "95%,0s", "95%,-1s",
		"95%,25h", "95%,10us", "1m,95%",
	} {
		if _, err := tenancy.ParseObjective("f", text); !errors.As(err, new(*cell.FieldError)) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestObjectiveAtItsBound(t *testing.T) {
	o := tenancy.Objective{PPM: 990_000, Within: time.Second}
	if !o.Kept(0, 0) || !o.Kept(9900, 100) || o.Kept(9899, 101) {
		t.Error("99 % must allow 100 late jobs of 10,000, and no more")
	}
}

func FuzzObjective(f *testing.F) {
	f.Add("95%,1m")
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := tenancy.ParseObjective("field", text)
		if err != nil {
			return
		}
		again, err := tenancy.ParseObjective("field", parsed.String())
		if err != nil || again != parsed {
			t.Errorf("%q is written as %q and read back as %v, %v", text, parsed, again, err)
		}
	})
}
