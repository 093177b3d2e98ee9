package config_test

import (
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// The configuration follows the YAML rules of manifests: names are read as they are written, and
// numbers are decimal even with a leading zero.
func TestValuesAreReadAsWritten(t *testing.T) {
	isolate(t)
	t.Setenv("FAIRLEAD_WORKER_GROUP", "010")
	t.Setenv("FAIRLEAD_TOKEN", "secret\n")
	l, err := config.Load(nil, write(t, "f.yaml", `
x-limits: &limits {request-rate: 77.0}
x-name: &name 0x1F
worker: {cell: 01, operation: [1.10, *name], exec: true, slots: 010, name: 2030-01-31}
dev:
  sample-tenant: [0042]
  limits: {<<: *limits}
tracing: {sample-ratio: .2_5}
`))
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Check(l.Config.Client.Validate()); err != nil {
		t.Error(err)
	}
	settings := l.Settings()
	for key, want := range map[string]string{
		"worker.cell": "01", "worker.operation": "1.10,0x1F", "worker.exec": "true",
		"worker.slots": "10",
		"worker.name":  "2030-01-31", "worker.group": "10", "dev.sample-tenant": "0042",
		"dev.limits.request-rate": "77", "tracing.sample-ratio": "0.25",
	} {
		i := slices.IndexFunc(settings, func(s setting.Value) bool { return s.Key == key })
		if got := settings[i].Value; got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
}
