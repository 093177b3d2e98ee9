package config

import (
	"net/url"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// Tracing says where agent, dev, worker and job submit send OpenTelemetry spans.
type Tracing struct {
	// Endpoint is the URL of a collector that takes OTLP over HTTP. Without a path, /v1/traces is
	// added. Default empty: tracing is off.
	Endpoint string `mapstructure:"endpoint"`
	// SampleRatio is the part of the traces begun here that are recorded, 0 to 1. A span with a
	// parent follows the parent's decision. Default 1.
	SampleRatio float64 `mapstructure:"sample-ratio"`
	// TenantSpanRate bounds the spans a second that a process records for one tenant; more are
	// dropped. Callers decide what is sampled, so without it one could crowd out the others' traces.
	// Default 1,000: a few milliseconds of CPU a second.
	TenantSpanRate int `mapstructure:"tenant-span-rate"`
}

// DefaultTracing returns the defaults.
func DefaultTracing() Tracing { return Tracing{SampleRatio: 1, TenantSpanRate: 1000} }

// Validate returns every fault.
func (t Tracing) Validate() []setting.Fault {
	var faults []setting.Fault
	switch u, err := url.Parse(t.Endpoint); {
	case t.Endpoint == "":
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https":
		faults = append(faults, setting.Faultf("tracing.endpoint",
			"give the collector's URL for OTLP over HTTP, such as http://127.0.0.1:4318",
			"is not a URL that begins with http:// or https://"))
	case u.User != nil || u.RawQuery != "":
		faults = append(faults, setting.Faultf("tracing.endpoint",
			"pass credentials in OTEL_EXPORTER_OTLP_HEADERS", "has a user or a query"))
	}
	if inside := t.SampleRatio >= 0 && t.SampleRatio <= 1; !inside {
		faults = append(faults, setting.Faultf("tracing.sample-ratio",
			"give 0.01 for one trace in a hundred", "is %v, outside 0 to 1", t.SampleRatio))
	}
	if t.TenantSpanRate < 1 {
		faults = append(faults, setting.Faultf("tracing.tenant-span-rate",
			"give spans a second, such as 1000", "is %d, below 1", t.TenantSpanRate))
	}
	return faults
}
