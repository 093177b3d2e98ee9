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
		text  string
		level int
	}{
		"10": {"10", cell.Level4}, "600/min": {"10", cell.Level4}, "2.0/s": {"2", cell.Level4},
		"100/m": {"100/m", cell.Level7}, "1/hour": {"1/h", cell.Level7},
		"3/10s": {"3/10s", cell.Level7}, "0/m": {tenancy.None, cell.Level1},
	} {
		var plan tenancy.TenantPolicy
		plan.Terms.SetSubmitRate(tenancy.SubmitRate{Jobs: 5, Seconds: 7})
		tenant := plan
		err := setting.Parse("rate", text, &plan)
		tenant = tenant.Inherit(&plan, 0)
		level, _ := tenant.Terms.Level()
		if got := setting.Format(&tenant); err != nil || got != want.text || level != want.level {
			t.Errorf("%s: got %s at level %d, %v; want %v", text, got, level, err, want)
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
