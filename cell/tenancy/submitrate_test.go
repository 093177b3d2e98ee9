package tenancy_test

import (
	"errors"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestSubmitRateSetting(t *testing.T) {
	setting := tenancy.TermSubmitRate.Setting()
	for text, want := range map[string]struct {
		text   string
		period int64 // the stored term; a rate per second has none
	}{
		"10": {"10", 0}, "600/min": {"10", 0}, "2.0/s": {"2", 0}, "0/m": {tenancy.None, 0},
		"100/m": {"100/m", 60}, "1/hour": {"1/h", 3600}, "3/10s": {"3/10s", 10},
	} {
		var plan tenancy.TenantPolicy
		plan.Terms.SetSubmitRate(tenancy.SubmitRate{Jobs: 5, Seconds: 7})
		tenant := plan
		err := setting.Parse("rate", text, &plan)
		tenant = tenant.Inherit(&plan, 0)
		period := tenant.Terms.Of(tenancy.TermSubmitRateSeconds)
		if got := setting.Format(&tenant); err != nil || got != want.text || period != want.period {
			t.Errorf("%s: got %s with the period %d, %v; want %v", text, got, period, err, want)
		}
	}
	for _, text := range []string{
		"100/day", "1/2h", "1/0s", "1/1500ms", "1/", "/m", "-1/m", "0.5",
	} {
		_, err := tenancy.ParseSubmitRate("rate", text)
		if fe, ok := errors.AsType[*cell.FieldError](err); !ok || fe.Remedy == "" {
			t.Errorf("%s: got %v, want a field error with a remedy", text, err)
		}
	}
}
