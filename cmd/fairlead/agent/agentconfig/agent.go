package agentconfig

import (
	"fmt"
	"net"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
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
	// JoinTokenFile names a file with a join token, which obtains a certificate if the agent has
	// none.
	JoinTokenFile string `mapstructure:"join-token-file"`
	// Hosts lists up to 16 names and addresses to add to a certificate obtained by joining.
	Hosts []string `mapstructure:"hosts"`
	// Policy is a cell's scheduling policy: fairlead, fifo or the path of a policy file. A control
	// plane agent applies the file's plans, organizations and tenants.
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
	// FirstUse configures the control plane's creation of tenants on first use.
	FirstUse FirstUse `mapstructure:"first-use"`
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
	// Encryption supplies the master keys to control plane and cell agents.
	Encryption Encryption `mapstructure:"encryption"`
	// Backup configures the control plane's scheduled backups.
	Backup Backup `mapstructure:"backup"`
	// Limits holds the limits of the agent's role.
	Limits Limits `mapstructure:"limits"`
	// Console configures the web console.
	Console Console `mapstructure:"console"`
	// Price is the price used in SLO reports and quotes, such as slot_hour=0.04. Set it on the
	// control plane. Tenants can see it.
	Price string `mapstructure:"price"`
	// Monitoring holds the listen addresses for metrics and profiles.
	Monitoring Monitoring `mapstructure:",squash"`
	// LogLevel is the minimum log level: debug, info, warn or error.
	LogLevel string `mapstructure:"log-level"`
	// LogFormat is the log format: text or json.
	LogFormat string `mapstructure:"log-format"`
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
	tlsDirBelow        = "tls"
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
		Backup:      DefaultBackup(),
		DemandHour:  DefaultDemandHour,
		GateTimeout: 5 * time.Minute, ReplaceAfter: 10 * time.Minute,
		Fleet:    defaultFleet(),
		FirstUse: defaultFirstUse(), Limits: DefaultLimits(), LogLevel: setting.DefaultLogLevel,
		LogFormat:      setting.DefaultLogFormat,
		CellTenantsMax: placement.DefaultConfig().TenantsMax,
		Whales:         Whales{ReturnDays: placement.DefaultConfig().ReturnDays},
		Monitoring:     defaultMonitoring(Off), Console: defaultConsole(),
	}
}

// HasLog reports whether an agent of this role is, or may become, a replica of a log.
func (a Agent) HasLog() bool {
	return a.Role == roleControl || a.Role == roleCell || a.Role == roleStandby
}

// TLSPath returns the directory of the agent's certificate and keys.
func (a Agent) TLSPath() string {
	if a.TLSDir != "" {
		return a.TLSDir
	}
	return filepath.Join(a.Dir, tlsDirBelow)
}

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

// Validate returns every fault, including those in the policy file.
func (a Agent) Validate() []setting.Fault {
	faults := slices.Concat(a.validateIdentity(), a.validateAddresses(), a.validateLists(),
		a.validateBounds(), a.validateLabels(), a.validateLimits())
	if a.Dir == "" {
		faults = append(faults,
			setting.Faultf("agent.dir", "give a directory such as "+DefaultAgentDir, "is empty"))
	}
	if _, f := a.ReadPolicy(); a.Role == roleCell || a.Role == roleStandby || a.Role == "" ||
		a.Role == roleControl && !slices.Contains(Policies(), a.Policy) {
		faults = append(faults, f...)
	} else if a.Policy != DefaultPolicy {
		faults = append(faults, setting.Faultf("agent.policy", remedyOnlyCell,
			"is %.100q for the role %.40s", a.Policy, a.Role))
	}
	elsewhere := slices.Contains([]string{roleCell, roleGateway}, a.Role)
	if a.Whales.Auto && elsewhere {
		faults = append(faults, setting.Faultf("agent.whales.auto",
			"leave it out, or use the role control", "is true for the role %s", a.Role))
	}
	if a.DemandHour != DefaultDemandHour && elsewhere {
		faults = append(faults, setting.Faultf("agent.demand-hour",
			"leave it out, or use the role control", "is %v for the role %s", a.DemandHour, a.Role))
	}
	faults = append(faults, a.Console.validate(agentSection, true)...)
	faults = append(faults, validatePrice(agentSection, a.Price)...)
	faults = append(faults, a.Backup.validate(agentSection, elsewhere)...)
	faults = append(faults, setting.CheckRanges(agentSection, a, DefaultAgent())...)
	faults = append(faults, a.Encryption.validate(agentSection, a.Role == roleGateway)...)
	if a.FirstUse != defaultFirstUse() && elsewhere {
		faults = append(faults, setting.Faultf("agent.first-use",
			"leave it out, or use the role control", "is set for the role %s", a.Role))
	}
	return append(faults, setting.ValidateLog("agent", a.LogLevel, a.LogFormat)...)
}

func (a Agent) validateLabels() (faults []setting.Fault) {
	if len(a.Labels) > 0 && a.Role != roleStandby {
		faults = append(faults, setting.Faultf("agent.labels", "leave it out, or use the role standby",
			"is set for the role %.40s", a.Role))
	}
	var labels []placement.Label
	for _, text := range a.Labels {
		key, value, _ := strings.Cut(text, "=")
		labels = append(labels, placement.Label{Key: key, Value: value})
	}
	slices.SortFunc(labels, func(a, b placement.Label) int { return strings.Compare(a.Key, b.Key) })
	if err := placement.CheckLabels("agent.labels", labels); err != nil {
		faults = append(faults, setting.FieldFault(err))
	}
	return faults
}

func (a Agent) validateIdentity() []setting.Fault {
	var faults []setting.Fault
	if err := cell.CheckID("agent.name", a.Name); err != nil {
		faults = append(faults, setting.FieldFault(err))
	}
	if !slices.Contains(AgentRoles(), a.Role) {
		faults = append(faults, setting.EnumFault("agent.role", a.Role, AgentRoles()))
		return faults
	}
	switch {
	case a.Role == roleCell:
		if _, err := cell.ParseCellID("agent.cell", a.Cell); err != nil {
			faults = append(faults, setting.FieldFault(err))
		}
	case a.Cell != "":
		faults = append(faults, setting.Faultf("agent.cell", remedyOnlyCell, "is %.40q for the role %s",
			a.Cell, a.Role))
	}
	if a.Role == roleGateway && a.RaftAdvertise != "" {
		faults = append(faults, setting.Faultf("agent.raft-advertise",
			"leave it out: a gateway has no log", "is %.100q for the role gateway", a.RaftAdvertise))
	}
	return faults
}

func (a Agent) validateAddresses() []setting.Fault {
	var faults []setting.Fault
	for _, p := range []struct{ key, listen, advertise string }{
		{"", a.Listen, a.Advertise},
		{"raft-", a.RaftListen, a.RaftAdvertise},
		{"gossip-", a.GossipListen, a.GossipAdvertise},
	} {
		if p.key == "raft-" && a.Role == roleGateway {
			continue
		}
		key := agentSection + p.key
		port, problem := checkListen(p.listen)
		if problem != "" {
			faults = append(faults, setting.Faultf(key+"listen", remedyAddress, "%.100q %s", p.listen, problem))
		}
		switch {
		case p.advertise != "":
			if problem := checkHostPort(p.advertise); problem != "" {
				faults = append(faults, setting.Faultf(key+"advertise", remedyAdvertise, "%.100q %s",
					p.advertise, problem))
			}
		case problem == "" && port == 0:
			faults = append(faults, setting.Faultf(key+"advertise", remedyAdvertise,
				"is empty, and the port of %slisten is 0, so other agents could not find this one", key))
		case cell.CheckID("", a.Name) == nil && strings.ContainsAny(a.Name, ":_"):
			faults = append(faults, setting.Faultf(key+"advertise", remedyAdvertise,
				"is empty, and the name %.100q is not a valid host name", a.Name))
		}
	}
	faults = append(faults, a.Monitoring.validate(agentSection)...)
	return append(faults, a.validateDistinctPorts()...)
}

// validateDistinctPorts reports listeners that use the same port.
func (a Agent) validateDistinctPorts() []setting.Fault {
	type port struct{ key, listen string }
	ports := []port{{"agent.listen", a.Listen}, {"agent.gossip-listen", a.GossipListen}}
	if a.HasLog() {
		ports = append(ports, port{"agent.raft-listen", a.RaftListen})
	}
	ports = append(ports, port{"agent.metrics-listen", a.Monitoring.MetricsListen},
		port{"agent.profile-listen", a.Monitoring.ProfileListen})
	var faults []setting.Fault
	for i, p := range ports {
		for _, q := range ports[:i] {
			if n, problem := checkListen(p.listen); problem == "" && n != 0 && p.listen == q.listen {
				faults = append(faults, setting.Faultf(p.key, "give each listener its own port",
					"is %.100q, and so is %s", p.listen, q.key))
			}
		}
	}
	return faults
}

// checkListen returns the port of a listen address, or a description of the problem.
func checkListen(s string) (port uint64, problem string) {
	host, text, err := net.SplitHostPort(s)
	if err != nil {
		return 0, "is not an address and a port"
	}
	if host != "" && net.ParseIP(host) == nil && host != "localhost" {
		return 0, "is not an address of this machine"
	}
	if port, err = strconv.ParseUint(text, 10, 16); err != nil {
		return 0, "needs a port from 0 to 65535"
	}
	return port, ""
}

// checkHostPort describes the problem with s as a remote host and port, or returns "".
func checkHostPort(s string) string {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return "is not a host and a port"
	}
	if problem := checkHost(host); problem != "" {
		return problem
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "needs a port from 1 to 65535"
	}
	return ""
}

// checkHost describes the problem with a host name or address, or returns "".
func checkHost(host string) string {
	ip := net.ParseIP(host)
	switch {
	case host == "":
		return "has no host"
	case ip != nil && ip.IsUnspecified():
		return "is a wildcard address, which other agents cannot connect to"
	case ip == nil && (len(host) > 253 || strings.ContainsFunc(host, notOfHost)):
		return "has an invalid character in its host name"
	}
	return ""
}

func notOfHost(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' &&
		r != '.' && r != '_'
}

func (a Agent) validateLists() []setting.Fault {
	var faults []setting.Fault
	for _, l := range []struct {
		key   string
		items []string
		most  int
		check func(string) string
	}{
		{"agent.control", a.Control, controlMax, checkHostPort},
		{"agent.gossip-seeds", a.GossipSeeds, gossipSeedsMax, checkHostPort},
		{"agent.hosts", a.Hosts, agentHostsMax, checkHost},
	} {
		if len(l.items) > l.most {
			faults = append(faults, setting.Faultf(l.key, "name fewer",
				"has %d, but the limit is %d", len(l.items), l.most))
		}
		for i, item := range l.items {
			if problem := l.check(item); problem != "" {
				faults = append(faults,
					setting.Faultf(l.key, "give it as control-1.example.com:7700; for hosts without a port",
						"%.100q %s", item, problem))
			}
			if slices.Contains(l.items[:i], item) {
				faults = append(faults, setting.Faultf(l.key, "remove one of them",
					"has %.100q twice", item))
			}
		}
	}
	if len(a.Control) == 0 && a.Role != roleControl {
		faults = append(faults, setting.Faultf("agent.control", remedyControlMissing, "is empty"))
	}
	if len(a.Control) == 0 && a.JoinTokenFile != "" && a.Role == roleControl {
		faults = append(faults, setting.Faultf("agent.control", remedyControlMissing,
			"is empty, but agent.join-token-file is set and joining needs a control agent"))
	}
	return faults
}

func (a Agent) validateBounds() []setting.Fault {
	var faults []setting.Fault
	if least := time.Duration(placement.HourMin); a.DemandHour < least || a.DemandHour > DefaultDemandHour {
		faults = append(faults, setting.Faultf("agent.demand-hour",
			"leave it at 1h, except in a demo",
			"is %v, outside %v to %v", a.DemandHour, least, DefaultDemandHour))
	}
	if a.Whales.ReturnDays < 1 || a.Whales.ReturnDays >= placement.DaysKept {
		faults = append(faults, setting.Faultf("agent.whales.return-days", "give a number such as 7",
			"is %d, outside 1 to %d", a.Whales.ReturnDays, placement.DaysKept-1))
	}
	return faults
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
