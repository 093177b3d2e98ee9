package tenancy

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

// TestPauses compares pauses with a map of the parts that are paused.
func TestPauses(t *testing.T) {
	type part struct {
		class cell.Class
		op    cell.Operation
	}
	classes := []cell.Class{0, cell.ClassInteractive, cell.ClassBatch}
	operations := []cell.Operation{"", "a", "a.b", "c"}
	rapid.Check(t, func(t *rapid.T) {
		var ps Pauses
		model := map[part]Pause{}
		t.Repeat(map[string]func(*rapid.T){
			"pause": func(t *rapid.T) {
				p := Pause{
					Class:     rapid.SampledFrom(classes).Draw(t, "class"),
					Operation: rapid.SampledFrom(operations).Draw(t, "operation"),
					Refuse:    rapid.Bool().Draw(t, "refuse"),
					Since:     cell.Instant(rapid.Int64().Draw(t, "since")),
				}
				var err error
				if ps, err = ps.With("pauses", p); err != nil {
					t.Fatal(err)
				}
				if old, ok := model[part{p.Class, p.Operation}]; ok {
					p.Refuse, p.Since = p.Refuse || old.Refuse, old.Since
				}
				model[part{p.Class, p.Operation}] = p
			},
			"resume": func(t *rapid.T) {
				x := part{
					rapid.SampledFrom(classes).Draw(t, "class"),
					rapid.SampledFrom(operations).Draw(t, "operation"),
				}
				accept := rapid.Bool().Draw(t, "accept")
				ps = ps.Without(x.class, x.op, accept)
				p, there := model[x]
				delete(model, x)
				if there && accept {
					p.Refuse = false
					model[x] = p
				}
			},
			"": func(t *rapid.T) {
				if !ps.Valid() || ps.check() != nil || ps.Len() != len(model) ||
					(ps == "") != (len(model) == 0) {
					t.Fatalf("%q has %d, of %d", ps, ps.Len(), len(model))
				}
				for p := range ps.All() {
					if model[part{p.Class, p.Operation}] != p {
						t.Fatalf("%+v, not %+v", p, model)
					}
				}
				again, err := NewPauses("pauses", slices.Collect(ps.All()))
				if again != ps || err != nil {
					t.Fatalf("%q round-trips as %q, %v", ps, again, err)
				}
				for _, c := range cell.Classes() {
					for _, op := range operations[1:] {
						paused, refused := false, false
						for _, x := range []part{{0, ""}, {c, ""}, {0, op}, {c, op}} {
							p, ok := model[x]
							paused, refused = paused || ok, refused || p.Refuse
						}
						_, isPaused := ps.Of(c, op)
						p, isRefused := ps.Refusing(c, op)
						if isPaused != paused || isRefused != refused || isRefused && !p.Refuse {
							t.Fatalf("%v %s: paused %v, refused %v (%+v), of %+v",
								c, op, isPaused, isRefused, p, model)
						}
					}
				}
			},
		})
	})
}

// TestPausesRejected covers an invalid part, too many pauses, and malformed text.
func TestPausesRejected(t *testing.T) {
	var all Pauses
	for i := range PausesMax {
		var err error
		all, err = all.With("pauses", Pause{
			Operation: cell.Operation("op" + strings.Repeat("x", i)),
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if same, err := all.With("pauses", Pause{Operation: "op"}); same != all || err != nil {
		t.Errorf("an existing pause: %v", err)
	}
	for name, p := range map[string]Pause{
		"one too many": {Operation: "y"}, "a class": {Class: 3}, "an operation": {Operation: "a b"},
	} {
		ps := all
		if name != "one too many" {
			ps = ""
		}
		if after, err := ps.With("pauses", p); err == nil || after != ps {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := NewPauses("pauses", []Pause{{}, {}}); err == nil {
		t.Error("NewPauses accepted a duplicate")
	}
	for _, text := range []Pauses{
		"x", "0 0 1 a", "3 0 1 a\n", "0 4 1 a\n", "0 8 1 a\n", "0 0 01 a\n", "0 0 1 b\n0 0 1 a\n",
		"0 0 1 a\n0 0 1 a\n", "\n",
	} {
		if text.Valid() {
			t.Errorf("%q passes", text)
		}
	}
}

func FuzzPauses(f *testing.F) {
	f.Add("0 0 1 \n1 1 2 mail\n")
	f.Fuzz(func(t *testing.T, text string) {
		if ps := Pauses(text); ps.Valid() && format(slices.Collect(ps.All())) != ps {
			t.Errorf("%q is valid, and is written differently", text)
		}
	})
}
