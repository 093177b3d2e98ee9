package placement_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

// These numbers are stored in logs, so they must not change.
func TestStoredNumbersAreStable(t *testing.T) {
	for want, got := range map[string]uint8{
		"pooled 1": uint8(placement.KindPooled), "dedicated 2": uint8(placement.KindDedicated),
		"forming 1": uint8(placement.PhaseForming),
		"open 2":    uint8(placement.PhaseOpen), "cordoned 3": uint8(placement.PhaseCordoned),
		"draining 4": uint8(placement.PhaseDraining),
	} {
		if !strings.HasSuffix(want, string('0'+rune(got))) {
			t.Errorf("%s is %d", want, got)
		}
	}
	for _, k := range placement.Kinds() {
		got, err := placement.ParseKind("kind", k.String())
		if err != nil {
			t.Fatal(err)
		}
		if got != k {
			t.Errorf("parsed kind = %v, want %v", got, k)
		}
	}
	for _, s := range []string{"", "Pooled", "open ", "kind(1)", strings.Repeat("x", 1<<20)} {
		_, errKind := placement.ParseKind("kind", s)
		fieldError(t, s, errKind, "kind")
	}
	if got, want := placement.Kind(9).String(), "kind(9)"; got != want {
		t.Errorf("unknown kind = %q, want %q", got, want)
	}
	if got, want := placement.Phase(9).String(), "phase(9)"; got != want {
		t.Errorf("unknown phase = %q, want %q", got, want)
	}
}

func fieldError(t *testing.T, what string, err error, field string) {
	t.Helper()
	bad, ok := errors.AsType[*cell.FieldError](err)
	if !ok {
		t.Fatalf("%.50q: got %v, want an error about %s", what, err, field)
	}
	if bad.Field != field {
		t.Errorf("%.50q: field = %v, want %v", what, bad.Field, field)
	}
	if bad.Problem == "" {
		t.Errorf("%.50q: got %v, want an error with a problem", what, err)
	}
	if bad.Remedy == "" {
		t.Errorf("%.50q: got %v, want an error with a remedy", what, err)
	}
	if n := len(err.Error()); n > 500 {
		t.Errorf("%.50q: the error has %d bytes, want at most 500", what, n)
	}
}

func TestRules(t *testing.T) {
	many := make([]placement.Label, placement.LabelsMax+1)
	for i := range many {
		many[i] = placement.Label{Key: "k" + string('a'+rune(i)), Value: "v"}
	}
	for name, c := range map[string]struct {
		rules placement.Rules
		field string
	}{
		"none": {},
		"all": {
			rules: placement.Rules{
				Require: many[1:], Apart: "g", ComputeMin: cell.RateMax, Cell: "c",
			},
		},
		"too many": {rules: placement.Rules{Require: many}, field: "rules.require"},
		"out of order": {
			rules: placement.Rules{
				Require: []placement.Label{{Key: "b", Value: "v"}, {Key: "a", Value: "v"}},
			}, field: "rules.require",
		},
		"twice": {
			rules: placement.Rules{
				Require: []placement.Label{{Key: "b", Value: "v"}, {Key: "b", Value: "v"}},
			}, field: "rules.require",
		},
		"no key": {
			rules: placement.Rules{Require: []placement.Label{{Value: "v"}}},
			field: "rules.require",
		},
		"long key": {
			rules: placement.Rules{
				Require: []placement.Label{{Key: strings.Repeat("k", 65), Value: "v"}},
			}, field: "rules.require",
		},
		"no value": {
			rules: placement.Rules{Require: []placement.Label{{Key: "k"}}},
			field: "rules.require.k",
		},
		"long value": {
			rules: placement.Rules{
				Require: []placement.Label{{Key: "k", Value: strings.Repeat("v", 257)}},
			}, field: "rules.require.k",
		},
		"a value of two lines": {
			rules: placement.Rules{Require: []placement.Label{{Key: "k", Value: "a\nb"}}},
			field: "rules.require.k",
		},
		"non-text value": {
			rules: placement.Rules{Require: []placement.Label{{Key: "k", Value: "\xff"}}},
			field: "rules.require.k",
		},
		"a group of two words": {rules: placement.Rules{Apart: "a b"}, field: "rules.apart"},
		"a cell of two words":  {rules: placement.Rules{Cell: "a b"}, field: "rules.cell"},
		"negative": {
			rules: placement.Rules{ComputeMin: -1}, field: "rules.compute_min",
		},
		"too large": {
			rules: placement.Rules{ComputeMin: cell.RateMax + 1}, field: "rules.compute_min",
		},
	} {
		err := c.rules.Check("rules")
		if c.field == "" && err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if c.field != "" {
			fieldError(t, name, err, c.field)
		}
	}
}

func TestConfig(t *testing.T) {
	if err := placement.DefaultConfig().Validate(); err != nil {
		t.Fatal(err)
	}
	for field, change := range map[string]func(*placement.Config){
		"organization_tenants_min": func(c *placement.Config) { c.OrganizationTenantsMin = 0 },
		"tenants_max":              func(c *placement.Config) { c.TenantsMax = 0 },
		"small_moves_max":          func(c *placement.Config) { c.SmallMovesMax = 0 },
		"moves_max":                func(c *placement.Config) { c.MovesMax = -1 },
		"move_bytes_max":           func(c *placement.Config) { c.MoveBytesMax = 0 },
		"move_period":              func(c *placement.Config) { c.MovePeriod = 0 },
		"cool_down":                func(c *placement.Config) { c.CoolDown = -time.Hour },
		"hour":                     func(c *placement.Config) { c.Hour = placement.HourMin - 1 },
		"return_days":              func(c *placement.Config) { c.ReturnDays = 0 },
		"demand_min":               func(c *placement.Config) { c.DemandMin.Jobs = -1 },
	} {
		c := placement.DefaultConfig()
		change(&c)
		fieldError(t, field, c.Validate(), field)
	}
	for length, good := range map[placement.HourLength]bool{
		-1: false, 0: true, placement.HourMin: true, placement.HourMax: true,
		placement.HourMax + 1: false,
	} {
		c := placement.DefaultConfig()
		c.Hour = length
		if err := c.Validate(); (err == nil) != good {
			t.Errorf("an hour of %v: %v", length.Length(), err)
		}
	}
	var none placement.Config
	var fields []string
	if faults, ok := none.Validate().(interface{ Unwrap() []error }); ok {
		for _, err := range faults.Unwrap() {
			if bad, ok := errors.AsType[*cell.FieldError](err); ok {
				fields = append(fields, bad.Field)
			}
		}
	}
	if len(fields) < 7 {
		t.Errorf("a zero configuration has errors for %v, want at least 7", fields)
	}
	if !slices.Contains(fields, "tenants_max") {
		t.Errorf("got errors for %v, want one for tenants_max", fields)
	}
	if !slices.Contains(fields, "return_days") {
		t.Errorf("got errors for %v, want one for return_days", fields)
	}
}
