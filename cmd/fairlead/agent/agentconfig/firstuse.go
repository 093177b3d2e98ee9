package agentconfig

import (
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/control/controlserver"
)

// FirstUse configures the creation of tenants by their first submission.
type FirstUse struct {
	// TenantsMax is the total number of tenants above which none is created on first use; the
	// response is then 429. 0 disables creation on first use.
	TenantsMax int `mapstructure:"tenants-max"`
	// TenantsPerKeyMax limits the tenants that one API key creates in its lifetime; the response is
	// then 429. 0 allows a platform key half of tenants-max and an organization's key a tenth, but
	// at least 100; in a cluster, they may then also fill only four fifths and half of the cells'
	// free places.
	TenantsPerKeyMax int `mapstructure:"tenants-per-key-max"`
	// Rate limits the tenants that each API key creates per second, after a burst of 10,000; the
	// response is then 429 with a retry time. 0 means 50.
	Rate int `mapstructure:"rate"`
}

// These are the highest values that can be set.
const (
	firstUseTenantsMax = 1_000_000 // the control plane's capacity
	firstUseRateMax    = 1000
)

func (f FirstUse) validate(section string) []setting.Fault {
	var faults []setting.Fault
	if f.TenantsMax < 0 || f.TenantsMax > firstUseTenantsMax {
		faults = append(faults, setting.Faultf(section+"first-use.tenants-max",
			"give 0 to create none, or a number in that range",
			"is %d, outside 0 to %d", f.TenantsMax, firstUseTenantsMax))
	}
	if f.TenantsPerKeyMax < 0 || f.TenantsPerKeyMax > firstUseTenantsMax {
		faults = append(faults, setting.Faultf(section+"first-use.tenants-per-key-max", remedyCount,
			"is %d, outside 0 to %d", f.TenantsPerKeyMax, firstUseTenantsMax))
	}
	if f.Rate < 0 || f.Rate > firstUseRateMax {
		faults = append(faults, setting.Faultf(section+"first-use.rate", remedyCount,
			"is %d, outside 0 to %d", f.Rate, firstUseRateMax))
	}
	return faults
}

// defaultFirstUse has creation on first use turned off.
func defaultFirstUse() FirstUse { return FirstUse{Rate: controlserver.FirstUseRateDefault} }
