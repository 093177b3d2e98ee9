package tenancy_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// Logs store the terms' numbers and the audit chain their names, so existing terms never change.
func TestTermsKeepTheirNumbersAndNames(t *testing.T) {
	const first = "1 keys_max 2 ended_jobs_max 3 ended_bytes_max 4 payload_bytes_max 5 " +
		"result_bytes_max 6 request_rate 7 request_burst 8 decoding_bytes_max"
	var all []string
	for i, info := range tenancy.AllTerms() {
		if int(info.Term) != i+1 {
			t.Errorf("%s has the number %d at index %d of the table", info.Name, info.Term, i+1)
		}
		if info.Name == "" || info.Max < 1 || info.Help == "" {
			t.Errorf("the row of %s is not complete: %+v", info.Name, info)
		}
		if got, err := tenancy.ParseTerm("f", info.Name); err != nil || got != info.Term {
			t.Errorf("%s is read as %d, %v", info.Name, got, err)
		}
		all = append(all, fmt.Sprintf("%d %s", info.Term, info.Name))
	}
	if got := strings.Join(all, " "); !strings.HasPrefix(got, first) {
		t.Errorf("the terms are %s, and have begun with %s since they are in logs", got, first)
	}
	if tenancy.Term(0).Valid() || !tenancy.Term(1).Valid() || tenancy.Term(len(all)+1).Valid() {
		t.Error("a number without a row is valid, or one with a row is not")
	}
}

// Each term is accepted at its limit. Beyond the limit, the error names the term.
func TestTermsAtTheirBounds(t *testing.T) {
	for _, info := range tenancy.AllTerms() {
		for n, good := range map[int64]bool{
			0: true, 1: true, info.Max: true, info.Max + 1: false, -1: false,
		} {
			p := tenancy.TenantPolicy{Weight: 1}
			p.Terms.Set(info.Term, n)
			fe, refused := errors.AsType[*cell.FieldError](p.Check())
			if refused == good || refused && (fe.Field != "terms."+info.Name || fe.Remedy == "") {
				t.Errorf("%s of %d: %v", info.Name, n, p.Check())
			}
		}
	}
}

// Terms behave as an array of their values: when they are set, compared, and sent as JSON.
func TestTermsAreLikeAnArray(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var ts, read tenancy.Terms
		var model tenancy.TermValues
		for range rapid.IntRange(0, 60).Draw(t, "changes") {
			i := rapid.IntRange(0, len(model)-1).Draw(t, "term")
			model[i] = rapid.OneOf(rapid.Just[int64](0), rapid.Int64()).Draw(t, "value")
			ts.Set(tenancy.Term(i+1), model[i])
			if ts.Of(tenancy.Term(i+1)) != model[i] {
				t.Fatalf("%v, want %v", ts, model)
			}
		}
		if ts.Values() != model || ts != model.Terms() {
			t.Fatalf("%v, want %v", ts, model)
		}
		text, err := json.Marshal(ts)
		want, errModel := json.Marshal(model)
		err = errors.Join(err, errModel, json.Unmarshal(want, &read))
		if err != nil || string(text) != string(want) || read != ts {
			t.Fatalf("%v is written as %s and read as %v: %v", ts, text, read, err)
		}
	})
}

// Terms survive conversion to a message, and a change omits the terms that it does not name.
func TestTermsAsMessages(t *testing.T) {
	any := rapid.Custom(func(t *rapid.T) tenancy.Terms {
		var v tenancy.TermValues
		for i := range v {
			v[i] = rapid.Int64Range(0, 3).Draw(t, "term")
		}
		return v.Terms()
	})
	rapid.Check(t, func(t *rapid.T) {
		ts, old := any.Draw(t, "terms"), any.Draw(t, "old")
		c, err := tenancy.ParseTerms("f", ts.ByName())
		if err != nil || c.Onto(tenancy.Terms{}) != ts || ts.Changes().Onto(old) != ts {
			t.Fatalf("%v is read as %v, %v", ts, c, err)
		}
		changed := c.Onto(old)
		if ts.Of(tenancy.TermSubmitRate) != 0 { // a new rate does not keep the old period
			old.Set(tenancy.TermSubmitRateSeconds, 0)
		}
		for i, n := range changed.Values() {
			if want := ts.Or(tenancy.Term(i+1), old.Values()[i]); n != want {
				t.Fatalf("%v onto %v has %d at %d, want %d", ts, old, n, i, want)
			}
		}
	})
	c, err := tenancy.ParseTerms("terms", map[string]int64{"keys_max": 0, "key_max": 1})
	fe, ok := errors.AsType[*cell.FieldError](err)
	if !ok || fe.Field != "terms" || !strings.Contains(fe.Error(), "decoding_bytes_max") {
		t.Errorf("an unknown name: %v", err)
	}
	if !reflect.DeepEqual(c, tenancy.TermChanges{new(int64)}) {
		t.Errorf("removing a term: %v", c)
	}
}
