package config_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// validAgent returns the valid settings of a cell agent.
func validAgent() agentconfig.Agent {
	a := agentconfig.DefaultAgent()
	a.Name, a.Role, a.Cell, a.Control = "cell-a-1", "cell", "cell-a", []string{"control-1:7700"}
	return a
}

// Every key is validated, and all errors are reported together with their keys.
func TestAgentFaults(t *testing.T) {
	isolate(t)
	for name, c := range map[string]struct {
		change func(*agentconfig.Agent)
		want   []string // prefixes of the expected faults
	}{
		"cell agent": {func(*agentconfig.Agent) {}, nil},
		"only control agent": {
			func(a *agentconfig.Agent) { a.Role, a.Cell, a.Control = "control", "", nil }, nil,
		},
		"gateway agent": {
			func(a *agentconfig.Agent) { a.Role, a.Cell, a.RaftListen = "gateway", "", "" }, nil,
		},
		"a free port": {
			func(a *agentconfig.Agent) { a.Listen, a.Advertise = "127.0.0.1:0", "127.0.0.1:9" },
			nil,
		},
		"an IPv6 address": {
			func(a *agentconfig.Agent) { a.Listen, a.Advertise = "[::1]:1", "[2001:db8::1]:1" },
			nil,
		},
		"no name": {
			func(a *agentconfig.Agent) { a.Name = "" }, []string{"agent.name is empty"},
		},
		"name is not a host name": {
			func(a *agentconfig.Agent) { a.Name = "a:b" },
			[]string{
				"agent.advertise is empty", "agent.raft-advertise is empty",
				"agent.gossip-advertise is empty",
			},
		},
		"no role": {
			func(a *agentconfig.Agent) { a.Role = "" }, []string{`agent.role is ""`},
		},
		"unknown role": {
			func(a *agentconfig.Agent) { a.Role = "cel" }, []string{`agent.role is "cel"`},
		},
		"no cell": {
			func(a *agentconfig.Agent) { a.Cell = "" }, []string{"agent.cell is empty"},
		},
		"cell on a control agent": {
			func(a *agentconfig.Agent) { a.Role = "control" },
			[]string{`agent.cell is "cell-a" for the role control`},
		},
		"Raft address on a gateway": {
			func(a *agentconfig.Agent) { a.Role, a.Cell, a.RaftAdvertise = "gateway", "", "a:1" },
			[]string{"agent.raft-advertise is"},
		},
		"no directory": {
			func(a *agentconfig.Agent) { a.Dir = "" }, []string{"agent.dir is empty"},
		},
		"no port": {
			func(a *agentconfig.Agent) { a.Listen = "127.0.0.1" },
			[]string{`agent.listen "127.0.0.1" is not`},
		},
		"port out of range": {
			func(a *agentconfig.Agent) { a.RaftListen = ":65536" },
			[]string{`agent.raft-listen ":65536" needs a port`},
		},
		"remote listen address": {
			func(a *agentconfig.Agent) { a.GossipListen = "example.com:1" }, []string{
				`agent.gossip-listen "example.com:1" is not an address of this machine`,
			},
		},
		"duplicate port": {
			func(a *agentconfig.Agent) { a.RaftListen = ":7700" },
			[]string{`agent.raft-listen is ":7700", and so is agent.listen`},
		},
		"port 0 without advertise": {
			func(a *agentconfig.Agent) { a.Listen = ":0" },
			[]string{"agent.advertise is empty, and the port"},
		},
		"wildcard advertised": {
			func(a *agentconfig.Agent) { a.Advertise = "0.0.0.0:7700" },
			[]string{`agent.advertise "0.0.0.0:7700" is a wildcard address`},
		},
		"no host": {
			func(a *agentconfig.Agent) { a.Advertise = ":7700" },
			[]string{`agent.advertise ":7700" has no host`},
		},
		"port 0 advertised": {
			func(a *agentconfig.Agent) { a.RaftAdvertise = "a:0" },
			[]string{`agent.raft-advertise "a:0" needs a port from 1`},
		},
		"no control": {
			func(a *agentconfig.Agent) { a.Control = nil }, []string{"agent.control is empty"},
		},
		"join token without control agents": {
			func(a *agentconfig.Agent) {
				a.Role, a.Cell, a.Control, a.JoinTokenFile = "control", "", nil, "f"
			},
			[]string{
				"agent.control is empty, but agent.join-token-file is set",
			},
		},
		"invalid control addresses": {
			func(a *agentconfig.Agent) { a.Control = []string{"a b:1", "c"} },
			[]string{`agent.control "a b:1" has an invalid character`, `agent.control "c" is not`},
		},
		"control twice": {
			func(a *agentconfig.Agent) { a.Control = []string{"a:1", "a:1"} },
			[]string{`agent.control has "a:1" twice`},
		},
		"too many control agents": {
			func(a *agentconfig.Agent) { a.Control = hosts(8, ":1") },
			[]string{"agent.control has 8, but the limit is 7"},
		},
		"too many seeds": {
			func(a *agentconfig.Agent) { a.GossipSeeds = hosts(33, ":1") },
			[]string{"agent.gossip-seeds has 33, but the limit is 32"},
		},
		"too many hosts": {
			func(a *agentconfig.Agent) { a.Hosts = hosts(17, "") },
			[]string{"agent.hosts has 17, but the limit is 16"},
		},
		"host with a port": {
			func(a *agentconfig.Agent) { a.Hosts = []string{"a:1"} },
			[]string{`agent.hosts "a:1" has an invalid character`},
		},
		"a bad policy": {
			func(a *agentconfig.Agent) { a.Policy = "fiof" }, []string{`agent.policy is "fiof"`},
		},
		"policy on a gateway": {
			func(a *agentconfig.Agent) { a.Role, a.Cell, a.Policy = "gateway", "", "fifo" },
			[]string{`agent.policy is "fifo" for the role gateway`},
		},
		"whales.auto on a cell agent": {
			func(a *agentconfig.Agent) { a.Whales.Auto = true },
			[]string{"agent.whales.auto is true for the role cell"},
		},
		"whales.auto on a control agent": {
			func(a *agentconfig.Agent) { a.Role, a.Cell, a.Whales.Auto = "control", "", true }, nil,
		},
		"keys-stale-max too short": {
			func(a *agentconfig.Agent) { a.KeysStaleMax = time.Second },
			[]string{"agent.keys-stale-max is 1s, outside 5s to"},
		},
		"wipe-delay too short": {
			func(a *agentconfig.Agent) { a.WipeDelay = 0 },
			[]string{"agent.wipe-delay is 0s, outside 1s to 7d"},
		},
		"demand-hour on a cell agent": {
			func(a *agentconfig.Agent) { a.DemandHour = time.Minute },
			[]string{"agent.demand-hour is 1m0s for the role cell"},
		},
		"shortest demand-hour": {
			func(a *agentconfig.Agent) {
				a.Role, a.Cell, a.DemandHour = "control", "", time.Second
			},
			nil,
		},
		"demand-hour too short": {
			func(a *agentconfig.Agent) {
				a.Role, a.Cell, a.DemandHour = "control", "", time.Second-1
			},
			[]string{
				"agent.demand-hour is 999.999999ms, outside 1s to 1h",
			},
		},
		"demand-hour too long": {
			func(a *agentconfig.Agent) {
				a.Role, a.Cell, a.DemandHour = "control", "", time.Hour+1
			},
			[]string{
				"agent.demand-hour is " + cell.FormatDuration(time.Hour+1) + ", outside 1s to 1h",
			},
		},
		"park-max too long": {
			func(a *agentconfig.Agent) { a.ParkMax = time.Hour },
			[]string{"agent.park-max is 1h, outside 0s to 1m"},
		},
		"invalid log settings": {
			func(a *agentconfig.Agent) { a.LogLevel, a.LogFormat = "loud", "xml" }, []string{
				`agent.log-level is "loud"`, `agent.log-format is "xml"`,
			},
		},
		"zero value": {func(a *agentconfig.Agent) {
			*a = agentconfig.Agent{Limits: a.Limits, Console: a.Console}
		}, []string{
			"agent.backup.interval is 0s", "agent.backup.rate is 0",
			"agent.name is empty", `agent.role is ""`, `agent.listen "" is`,
			`agent.raft-listen "" is`, `agent.gossip-listen "" is`, "agent.control is empty",
			"agent.cell-tenants-max is 0", "agent.whales.return-days is 0",
			"agent.replace-after is 0s",
			"agent.keys-stale-max is 0s", "agent.gate-timeout is 0s", "agent.wipe-delay is 0s",
			"agent.demand-hour is 0s", "agent.dir is empty", `agent.policy is ""`,
			`agent.log-level is ""`, `agent.log-format is ""`,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			a := validAgent()
			c.change(&a)
			var got []string
			for _, f := range a.Validate() {
				got = append(got, f.String())
				if f.Remedy == "" {
					t.Errorf("%s suggests no fix", f)
				}
			}
			for _, want := range c.want {
				if !slices.ContainsFunc(got, func(s string) bool {
					return strings.HasPrefix(s, want)
				}) {
					t.Errorf("no fault begins with %q:\n%s", want, strings.Join(got, "\n"))
				}
			}
			if len(got) != len(c.want) {
				t.Errorf("%d faults, want %d:\n%s", len(got), len(c.want), strings.Join(got, "\n"))
			}
		})
	}
}

func hosts(n int, port string) []string {
	list := make([]string, n)
	for i := range list {
		list[i] = "host-" + string(rune('a'+i%26)) + strings.Repeat("x", i/26) + port
	}
	return list
}

// Unset values are derived from the values that are set.
func TestAgentDerived(t *testing.T) {
	a := validAgent()
	if a.APIAddress() != "cell-a-1:7700" || a.RaftAddress() != "cell-a-1:7701" ||
		a.GossipAddress() != "cell-a-1:7702" {
		t.Errorf("addresses: %s, %s, %s", a.APIAddress(), a.RaftAddress(), a.GossipAddress())
	}
	if got := a.Seeds(); !slices.Equal(got, []string{"control-1:7702"}) {
		t.Errorf("seeds: %q, want the control agent", got)
	}
	if a.TLSPath() != "fairlead-agent/tls" || !a.HasLog() ||
		!slices.Equal(a.CertificateHosts(), []string{"cell-a-1"}) {
		t.Errorf("%s, %v, %q", a.TLSPath(), a.HasLog(), a.CertificateHosts())
	}
	a.GossipSeeds = []string{"cell-a-1:7702", "seed:1"}
	a.Hosts, a.Advertise, a.TLSDir = []string{"api.example.com"}, "10.0.0.7:7700", "pki"
	if got := a.Seeds(); !slices.Equal(got, []string{"seed:1"}) {
		t.Errorf("seeds: %q, want only the other agent", got)
	}
	got := a.CertificateHosts()
	if !slices.Equal(got, []string{"api.example.com", "10.0.0.7"}) || a.TLSPath() != "pki" {
		t.Errorf("a certificate for %q in %s", got, a.TLSPath())
	}
	a.Role, a.Control = "control", nil
	if got := a.ControlAddresses(); !slices.Equal(got, []string{"10.0.0.7:7700"}) {
		t.Errorf("control is %q", got)
	}
}

// Each key either changes on reload or is reported as requiring a restart.
func TestAgentReload(t *testing.T) {
	base := validAgent()
	for _, k := range config.Keys() {
		name, ofAgent := strings.CutPrefix(k.Path, "agent.")
		if !ofAgent {
			continue
		}
		key := k.Path
		t.Run(key, func(t *testing.T) {
			next := validAgent()
			switch f := field(reflect.ValueOf(&next).Elem(), name); f.Interface().(type) {
			case string:
				f.SetString("other")
			case []string:
				f.Set(reflect.ValueOf([]string{"other:1"}))
			case time.Duration:
				f.Set(reflect.ValueOf(7 * time.Minute))
			case bool:
				f.SetBool(!f.Bool())
			case int, int64, setting.Size:
				f.SetInt(f.Int() + 1)
			default:
				t.Fatalf("a key of an unknown kind: %v", f.Kind())
			}
			got, faults := base.Reload(next)
			if slices.Contains(agentconfig.ReloadKeys(), key) {
				if len(faults) > 0 || !reflect.DeepEqual(got, next) {
					t.Errorf("the key was not reloaded: %v", faults)
				}
				return
			}
			if len(faults) != 1 || faults[0].Key != key ||
				!strings.Contains(faults[0].Remedy, "agent.log-level") ||
				!reflect.DeepEqual(got, base) {
				t.Errorf("want the old value and one fault, got %v", faults)
			}
		})
	}
	next := validAgent()
	next.GossipSeeds = []string{}
	if got, faults := base.Reload(next); len(faults) > 0 || !reflect.DeepEqual(got, base) {
		t.Errorf("reloading equal settings: %v", faults)
	}
}

// field returns the field that a key names, in v or in a struct in it.
func field(v reflect.Value, key string) reflect.Value {
	f, ok := findField(v, key)
	if !ok {
		panic("no field for the key " + key)
	}
	return f
}

func findField(v reflect.Value, key string) (reflect.Value, bool) {
	name, rest, deeper := strings.Cut(key, ".")
	for f, value := range v.Fields() {
		switch tag := f.Tag.Get("mapstructure"); {
		case tag == ",squash":
			if found, ok := findField(value, key); ok {
				return found, true
			}
		case tag == name && deeper:
			return findField(value, rest)
		case tag == name:
			return value, true
		}
	}
	return reflect.Value{}, false
}
