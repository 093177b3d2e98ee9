package agentconfig

import (
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/placement"
)

// Validate returns every fault, including those in the policy file.
func (a Agent) Validate() []setting.Fault {
	faults := slices.Concat(a.validateIdentity(), a.validateAddresses(), a.validateLists(),
		a.validatePlacement(), a.validateLabels(), a.validateLimits())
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
	if a.Fleet == (Fleet{}) { // the control plane then uses its defaults
		a.Fleet = defaultFleet()
	}
	faults = append(faults, setting.CheckRanges(agentSection, a, DefaultAgent())...)
	if a.FirstUse != DefaultAgent().FirstUse && elsewhere {
		faults = append(faults, setting.Faultf("agent.first-use",
			"leave it out, or use the role control", "is set for the role %s", a.Role))
	}
	return append(faults, a.validate(agentSection, a.Role)...)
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

func (a Agent) validatePlacement() []setting.Fault {
	c := &limitCheck{section: agentSection}
	within(c, "demand-hour", a.DemandHour, time.Duration(placement.HourMin), DefaultDemandHour,
		"leave it at 1h, except in a demo")
	within(c, "whales.return-days", a.Whales.ReturnDays, 1, placement.DaysKept-1,
		"give a number such as 7")
	return c.faults
}
