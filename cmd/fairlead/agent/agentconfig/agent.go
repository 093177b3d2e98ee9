package agentconfig

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/placement"
)

// Agent configures fairlead agent, which runs one role of a cluster.
type Agent struct {
	// Name is the agent's name, unique in the cluster. Required.
	Name string `mapstructure:"name"`
	// Role is the agent's role: control, cell, gateway or standby. Required.
	Role string `mapstructure:"role"`
	// Cell is the cell that the agent replicates. Required for the cell role.
	Cell string `mapstructure:"cell"`
	// Labels describes a standby, as name=value. A standby never joins a cell that has a different
	// value for one of its labels.
	Labels []string `mapstructure:"labels"`
	// Machine names the machine that the agent runs on, for the warning about replicas that share
	// one. If unset, it is the host name, unless the agent advertises a loopback address.
	Machine string `mapstructure:"machine"`
	// Dir is the state directory. It is created if it is missing.
	Dir string `mapstructure:"dir"`
	// Listen is the API's listen address. Port 0 picks a free port and requires advertise.
	Listen string `mapstructure:"listen"`
	// Advertise is the API address that other agents use. If unset, it is the agent's name with the
	// listen port.
	Advertise string `mapstructure:"advertise"`
	// RaftListen is the listen address for Raft replication, on control plane and cell agents.
	RaftListen string `mapstructure:"raft-listen"`
	// RaftAdvertise is the Raft address that other replicas use. If unset, it is the agent's name
	// with the Raft port.
	RaftAdvertise string `mapstructure:"raft-advertise"`
	// GossipListen is the listen address for gossip, over UDP and TCP.
	GossipListen string `mapstructure:"gossip-listen"`
	// GossipAdvertise is the gossip address that other agents use. If unset, it is the agent's name
	// with the gossip port.
	GossipAdvertise string `mapstructure:"gossip-advertise"`
	// Control lists the API addresses of up to 7 control plane agents. Required, unless this is the
	// only control plane agent.
	Control []string `mapstructure:"control"`
	// GossipSeeds lists up to 32 gossip addresses to contact first. If unset, they are the control
	// plane's hosts with the gossip port.
	GossipSeeds []string `mapstructure:"gossip-seeds"`
	// TLSDir is the directory with the agent's certificate and keys. If unset, it is tls in the
	// state directory.
	TLSDir string `mapstructure:"tls-dir"`
	// TLSCertFile names a PEM certificate chain that a gateway serves to clients that ask for one
	// of its DNS names, except the advertised one. Changes are picked up within ten seconds.
	TLSCertFile string `mapstructure:"tls-cert-file"`
	// TLSKeyFile names the PEM private key of tls-cert-file.
	TLSKeyFile string `mapstructure:"tls-key-file"`
	// JoinTokenFile names a file with a join token, which obtains a certificate if the agent has
	// none.
	JoinTokenFile string `mapstructure:"join-token-file"`
	// Hosts lists up to 16 names and addresses to add to a certificate obtained by joining.
	Hosts []string `mapstructure:"hosts"`
	// Policy is a cell's scheduling policy: fairlead, fifo or the path of a policy file. A control
	// plane agent applies the file's plans, organizations and tenants. Use fifo only for
	// comparisons: it ignores caps and concurrency keys, and gives a tenant's own workers no jobs.
	Policy string `mapstructure:"policy"`
	// KeysStaleMax is how long a gateway accepts known API keys while it cannot reach the control
	// plane. After that, it rejects every key.
	KeysStaleMax time.Duration `mapstructure:"keys-stale-max" range:"5s..7d"`
	// ParkMax is how long a gateway holds a request for a cell that has no leader.
	ParkMax time.Duration `mapstructure:"park-max" range:"0s..1m"`
	// Whales configures the control plane's handling of tenants that have outgrown their cell.
	Whales Whales `mapstructure:"whales"`
	// Fleet configures the control plane's assignment of floating workers.
	Fleet Fleet `mapstructure:"fleet"`
	// CellTenantsMax limits the tenants that the control plane places in a cell, including those
	// that it would take over from a lost cell. Further tenants wait for another cell.
	CellTenantsMax int `mapstructure:"cell-tenants-max" range:"1..1000000"`
	// ReplaceAfter is how long a replica may be dead before a standby replaces it. Set it on the
	// control plane.
	ReplaceAfter time.Duration `mapstructure:"replace-after" range:"5s..365d"`
	// WipeDelay is how long a migration's source keeps its copy after completion. Set it on the
	// control plane.
	WipeDelay time.Duration `mapstructure:"wipe-delay" range:"1s..7d"`
	// GateTimeout is how long a migration's gate may fail without progress before the migration is
	// held. Set it on the control plane.
	GateTimeout time.Duration `mapstructure:"gate-timeout" range:"1s..1d"`
	// DemandHour is the length of an hour in placement's demand statistics. Shorten it only for
	// demos and tests. It must be the same on all control plane agents from their first start.
	DemandHour time.Duration `mapstructure:"demand-hour"`

	Common `mapstructure:",squash"`
}

// Whales configures the handling of tenants that have outgrown their cell.
type Whales struct {
	// Auto lets the control plane migrate a whale to an empty dedicated cell that is labeled for
	// it. It applies only to a cluster whose mode was never set with fairlead cluster autopilot.
	Auto bool `mapstructure:"auto"`
	// ReturnDays is the number of whole days for which a whale must be small before it returns to
	// a pooled cell.
	ReturnDays int `mapstructure:"return-days"`
}

// These are an agent's defaults and limits.
const (
	DefaultAgentDir    = "./fairlead-agent"
	DefaultAgentListen = ":7700"
	DefaultDemandHour  = time.Duration(placement.HourMax)
	controlMax         = 7 // five voters, and two that are joining
	gossipSeedsMax     = 32
	agentHostsMax      = 16
	roleControl        = "control"
	roleCell           = "cell"
	roleGateway        = "gateway"
	roleStandby        = "standby"
	agentSection       = "agent."
	remedyAddress      = "give an address and a port, such as 10.0.0.7:7700, or :7700 for every address"
	remedyAdvertise    = "give the address at which other agents reach this one, such as " +
		"agent-1.example.com:7700"
	remedyOnlyCell       = "leave it out, or use the role cell"
	remedyControlMissing = "name the control agents, as in --control control-1:7700"
)

// AgentRoles lists the roles of an agent.
func AgentRoles() []string { return []string{roleControl, roleCell, roleGateway, roleStandby} }

// DefaultAgent returns the defaults.
func DefaultAgent() Agent {
	return Agent{
		Dir: DefaultAgentDir, Listen: DefaultAgentListen, RaftListen: ":7701",
		GossipListen: ":7702", Policy: DefaultPolicy,
		KeysStaleMax: time.Hour, ParkMax: 5 * time.Second, WipeDelay: 10 * time.Minute,
		DemandHour:  DefaultDemandHour,
		GateTimeout: 5 * time.Minute, ReplaceAfter: 10 * time.Minute,
		Fleet:          defaultFleet(),
		CellTenantsMax: placement.DefaultConfig().TenantsMax,
		Whales:         Whales{ReturnDays: placement.DefaultConfig().ReturnDays},
		Common:         defaultCommon(0, Off),
	}
}

// HasLog reports whether an agent of this role is, or may become, a replica of a log.
func (a Agent) HasLog() bool {
	return a.Role == roleControl || a.Role == roleCell || a.Role == roleStandby
}

// TLSPath returns the directory of the agent's certificate and keys.
func (a Agent) TLSPath() string { return cmp.Or(a.TLSDir, filepath.Join(a.Dir, "tls")) }

// APIAddress returns the advertised address of the API, deriving it if it is not set.
func (a Agent) APIAddress() string { return a.advertised(a.Advertise, a.Listen) }

// RaftAddress returns the advertised Raft address.
func (a Agent) RaftAddress() string { return a.advertised(a.RaftAdvertise, a.RaftListen) }

// GossipAddress returns the advertised gossip address.
func (a Agent) GossipAddress() string { return a.advertised(a.GossipAdvertise, a.GossipListen) }

func (a Agent) advertised(advertise, listen string) string {
	if advertise != "" {
		return advertise
	}
	_, port, err := net.SplitHostPort(listen)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(a.Name, port)
}

// ControlAddresses returns the API addresses of the control agents. A control agent with none
// configured returns its own.
func (a Agent) ControlAddresses() []string {
	if len(a.Control) == 0 && a.Role == roleControl {
		return []string{a.APIAddress()}
	}
	return slices.Clone(a.Control)
}

// Seeds returns the gossip seeds, excluding the agent itself.
func (a Agent) Seeds() []string {
	seeds := slices.Clone(a.GossipSeeds)
	if len(seeds) == 0 {
		_, port, err := net.SplitHostPort(a.GossipListen)
		for _, c := range a.Control {
			if host, _, bad := net.SplitHostPort(c); bad == nil && err == nil {
				seeds = append(seeds, net.JoinHostPort(host, port))
			}
		}
	}
	own := a.GossipAddress()
	return slices.DeleteFunc(seeds, func(s string) bool { return s == own })
}

// CertificateHosts returns the names and addresses that the agent's certificate must be valid for.
func (a Agent) CertificateHosts() []string {
	hosts := slices.Clone(a.Hosts)
	if host, _, err := net.SplitHostPort(a.APIAddress()); err == nil && !slices.Contains(hosts, host) {
		hosts = append(hosts, host)
	}
	return hosts
}

// ReadPolicy returns the policy that Policy names, as [Dev.ReadPolicy] does.
func (a Agent) ReadPolicy() (policy.File, []setting.Fault) {
	return readPolicy(agentSection+"policy", a.Policy)
}

// ReloadKeys lists the settings that may change while the agent runs. The certificate and the keys
// in TLSDir are reloaded too.
func ReloadKeys() []string { return []string{"agent.control", "agent.gossip-seeds", "agent.log-level"} }

// Reload returns a with the reloadable settings of next, and a fault for each other setting that
// differs. next must have been validated.
func (a Agent) Reload(next Agent) (Agent, []setting.Fault) {
	out, faults := a, []setting.Fault(nil)
	was, wants, becomes := reflect.ValueOf(a), reflect.ValueOf(next), reflect.ValueOf(&out).Elem()
	for _, k := range setting.KeysOf[Agent](agentSection) {
		at := k.Index
		switch old, wanted := was.FieldByIndex(at), wants.FieldByIndex(at); {
		case same(old, wanted):
		case slices.Contains(ReloadKeys(), k.Path):
			becomes.FieldByIndex(at).Set(wanted)
		default:
			faults = append(faults, setting.Faultf(k.Path, fmt.Sprintf(
				"restart the agent; only %s can change while it runs",
				strings.Join(ReloadKeys(), ", ")),
				"cannot change from %.100q to %.100q while the agent runs", setting.Text(old), setting.Text(wanted)))
		}
	}
	return out, faults
}

// same reports whether two values of a setting are equal. An empty list equals a nil one.
func same(a, b reflect.Value) bool {
	if a.Kind() == reflect.Slice && a.Len() == 0 && b.Len() == 0 {
		return true
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}
