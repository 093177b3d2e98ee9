package agentconfig

// FirstUse configures the creation of tenants by their first submission.
type FirstUse struct {
	// TenantsMax is the total number of tenants above which none is created on first use; the
	// response is then 429. 0 disables creation on first use.
	TenantsMax int `mapstructure:"tenants-max" range:"0..1000000"`
	// TenantsPerKeyMax limits the tenants that one API key creates in its lifetime; the response is
	// then 429. 0 allows a platform key half of tenants-max and an organization's key a tenth, but
	// at least 100; in a cluster, they may then also fill only four fifths and half of the cells'
	// free places.
	TenantsPerKeyMax int `mapstructure:"tenants-per-key-max" range:"0..1000000"`
	// Rate limits the tenants that each API key creates per second, after a burst of 10,000; the
	// response is then 429 with a retry time. 0 means 50.
	Rate int `mapstructure:"rate" range:"0..1000"`
}
