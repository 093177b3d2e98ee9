package config_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/forward"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

// Sizes accept the usual units, and ambiguous sizes are rejected.
func TestSizeFormats(t *testing.T) {
	for s, want := range map[string]setting.Size{
		"65536": 65536, "64KiB": 64 << 10, "64 kib": 64 << 10, "64kB": 64_000, "512MiB": 512 << 20,
		"1GB": 1e9, "1.5GiB": 3 << 29, "2TiB": 2 << 40,
		"2_000_000": 2_000_000, "1e6": 1e6, "7B": 7, "0": 0, "9223372036854775807": 1<<63 - 1,
	} {
		if got, err := setting.ParseSize(s); err != nil || got != want {
			t.Errorf("%q is read as %d, %v; want %d", s, got, err, want)
		}
	}
	for _, s := range []string{
		"", "B", "KiB", "64K", "64M", "2,000,000", "-1", "-1KiB", "1.5", "0.3KiB", "1..5GiB",
		"8388608TiB", "1GiBB", "NaN", ".5GiB",
	} {
		if got, err := setting.ParseSize(s); err == nil {
			t.Errorf("%q is read as %d", s, got)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		size := setting.Size(rapid.OneOf(rapid.Int64Range(0, 1<<62),
			rapid.Map(rapid.Int64Range(0, 9999), func(n int64) int64 { return n << 20 })).Draw(t,
			"size"))
		if got, err := setting.ParseSize(size.String()); err != nil || got != size {
			t.Fatalf("%d is written as %s and read as %d, %v", size, size, got, err)
		}
	})
}

// Digits may be grouped as in YAML and Go, both in a file and in the environment.
func TestNumberFormats(t *testing.T) {
	isolate(t)
	file := write(t, "x.yaml",
		"dev:\n  limits:\n    backlog-jobs-max: 3_000_000\n    payload-bytes-max: 1MiB\n    "+
			"backlog-bytes-max: 1073741824\n")
	t.Setenv("FAIRLEAD_DEV_LIMITS_KEY_RECORDS_MAX", "4_000_000")
	l, err := config.Load(nil, file)
	if err != nil {
		t.Fatal(err)
	}
	got := l.Config.Dev.Limits
	if got.Capacity.BacklogJobsMax != 3_000_000 || got.Capacity.KeyRecordsMax != 4_000_000 ||
		got.Jobs.PayloadBytesMax != 1<<20 || got.Capacity.BacklogBytesMax != 1<<30 {
		t.Errorf("read as %+v", got)
	}
	for text, want := range map[string]string{
		"backlog-jobs-max: 2,000,000": "not a whole number (digits, which _ may group)",
		"payload-bytes-max: 64K":      `is "64K", not a size: write it as 512MiB`,
		"payload-byte-max: 64KiB":     "did you mean dev.limits.payload-bytes-max?",
	} {
		_, err := config.Load(nil, write(t, "y.yaml", "dev:\n  limits:\n    "+text+"\n"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives %v, want %q", text, err, want)
		}
	}
}

// Every limit rejects an implausible value, with an error that names the key and the fix.
func TestEveryLimitHasABound(t *testing.T) {
	isolate(t)
	for _, k := range config.Keys() {
		name, isLimit := strings.CutPrefix(k.Path, "dev.limits.")
		if !isLimit {
			continue
		}
		d := agentconfig.DefaultDev()
		field := field(reflect.ValueOf(&d.Limits).Elem(), name)
		if field.Kind() != reflect.Int && field.Kind() != reflect.Int64 {
			continue // a switch or a list
		}
		field.SetInt(-7)
		i := slices.IndexFunc(d.Validate(), func(f setting.Fault) bool {
			return f.Key == k.Path && f.Problem != "" && f.Remedy != ""
		})
		if i < 0 {
			t.Errorf("%s may be -7: %v", k.Path, d.Validate())
		}
	}
}

// A role rejects limits that do not apply to it, and every limit applies to some role.
func TestRoleAcceptsOnlyItsLimits(t *testing.T) {
	isolate(t)
	a := validAgent()
	a.Limits.Jobs.PayloadBytesMax = 1 << 20
	if faults := a.Validate(); len(faults) > 0 {
		t.Errorf("a cell agent rejects its own limit: %v", faults)
	}
	a.Role, a.Cell = "gateway", ""
	faults := a.Validate()
	if len(faults) != 1 ||
		faults[0].String() != "agent.limits.payload-bytes-max is 1MiB, but the role gateway does "+
			"not use it: leave it out, or use the role cell" {
		t.Errorf("wrong faults for a gateway: %v", faults)
	}
	for _, part := range reflect.ValueOf(agentconfig.DefaultLimits()).Fields() {
		for f := range part.Fields() {
			roles := strings.Split(f.Tag.Get("role"), ",")
			if !slices.ContainsFunc(roles, func(r string) bool {
				return slices.Contains(agentconfig.AgentRoles(), r)
			}) {
				t.Errorf("%s has no role that uses it: give it the tag role", f.Name)
			}
		}
	}
}

// A limit reaches the field that its tag names, also if that field is nested or has another type.
func TestLimitsAreApplied(t *testing.T) {
	limits := agentconfig.DefaultLimits()
	limits.Jobs.CrashesMax, limits.Gateway.WaitingBytesMax = 7, 400
	limits.Gateway.ConnectionsPerAddressMax = 9

	var c cellserver.Config
	limits.ApplyToCell(&c)
	if got := c.Leader.Limits.CrashesMax; got != 7 {
		t.Errorf("CrashesMax = %d, want 7", got)
	}
	var g gateway.Config
	limits.ApplyToGateway(&g)
	if got := g.ConnectionsPerIPMax; got != 9 {
		t.Errorf("ConnectionsPerIPMax = %d, want 9", got)
	}
	var f forward.Config
	limits.ApplyToForwarder(&f)
	if got := f.WaitingBytesPerTenantMax; got != 100 {
		t.Errorf("WaitingBytesPerTenantMax = %d, want a quarter of 400", got)
	}
}
