package tenancy_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func FuzzParseQuotas(f *testing.F) {
	f.Add("jobs=1_000, per=day, zone=UTC;cost=0.5,per=hour,warn=5 %")
	f.Add("bytes=1.5 GiB,per=month,operation=a.b,zone=Asia/Tokyo,overflow=sideline,mode=observe")
	f.Add("tokens=100_000,per=month;read_bytes=1GiB,per=day;calls=0,per=hour")
	f.Fuzz(func(t *testing.T, text string) {
		texts := strings.Split(text, ";")
		quotas, err := tenancy.ParseQuotas("quotas", texts)
		if err != nil {
			return
		}
		for i, text := range texts {
			if want, _ := tenancy.ParseQuota("quotas", text); quotas.List()[i] != want {
				t.Fatalf("%q is stored as %q", text, quotas)
			}
		}
	})
}

func FuzzParseTerm(f *testing.F) {
	for _, seed := range []string{
		"1_000", "2.5", "64KiB", "refuse", "all", "quota, keys_max", "-1",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, info := range tenancy.AllTerms() {
			n, _ := info.Parse("f", text)
			if again, err := info.Parse("f", info.Format(n)); err != nil || again != n {
				t.Fatalf("%s of %q is %d, and then %d, %v", info.Name, text, n, again, err)
			}
		}
	})
}

func TestEveryResourceIsAQuotaUnit(t *testing.T) {
	for _, r := range cell.AllResources() {
		quotas, err := tenancy.ParseQuotas("q", []string{"jobs=1,per=day", r.String() + "=5,per=day"})
		if err != nil || quotas.List()[1].Unit != tenancy.QuotaOf(r) || !quotas.CountResources() {
			t.Errorf("%v: got %q, %v", r, quotas, err)
		}
		if f, err := tenancy.ParseQuotaFilter(r.String(), "", nil); f.Unit != tenancy.QuotaOf(r) {
			t.Errorf("the filter for %v is %v, %v", r, f, err)
		}
	}

	const submissions tenancy.Quotas = "jobs=1,per=day cost=1,per=day bytes=1,per=day,operation=tokens"
	if submissions.CountResources() {
		t.Error("a quota of submissions counts a resource")
	}
}

func TestBadQuotasNameTheirFault(t *testing.T) {
	for text, want := range map[string]string{
		"100/day":                       "unknown key",
		"jobs=1":                        "lacks",
		"per=day":                       "lacks",
		"jobs=-1,per=day":               "q.jobs",
		"jobs=1.5,per=day":              "whole number",
		"jobs=1,cost=1,per=day":         "more than one",
		"tokens=1,calls=1,per=day":      "tokens and calls",
		"tokens=1.5,per=day":            "q.tokens",
		"token=1,per=day":               "cpu_ms, tokens",
		"jobs=1,per=week":               "hour, day, month",
		"jobs=1,per=day,per=day":        "twice",
		"jobs=1,per=day,warn=0.8":       "q.warn",
		"jobs=1,per=day,zone=New York":  "q.zone",
		"jobs=1,per=day,operation=a b":  "q.operation",
		"jobs=1,per=day;jobs=2,per=day": "count the same",

		strings.Repeat(";", tenancy.QuotasMax): "the limit is 16",
	} {
		_, err := tenancy.ParseQuotas("q", strings.Split(text, ";"))
		if fault, ok := errors.AsType[*cell.FieldError](err); !ok ||
			!strings.Contains(fault.Error(), want) {
			t.Errorf("%q gives %v, want %q", text, err, want)
		}
	}
}
