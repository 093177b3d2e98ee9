package deploy

import (
	"io/fs"
	"net"
	"path"

	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/control/identity"
)

// portStep separates the ports of agents on one host.
const portStep = 10

// OnHosts places each agent on the host that its request names.
func OnHosts(requests []identity.Request) (Cluster, error) {
	var c Cluster
	agentsOn := map[string]int{}
	for _, r := range requests {
		host, name := hostOf(r), r.Identity.Name
		if identity.CheckHost("", host) != nil {
			return nil, badAgents("add its address, as in NAME=ROLE@10.0.0.7", "%.64q has no host", name)
		}

		a := Agent{
			Identity: r.Identity, Host: host, Port: firstPort + portStep*agentsOn[host],
			Dir: "/var/lib/fairlead/" + name, TLSDir: "/etc/fairlead/" + name,
		}
		if ip := net.ParseIP(host); ip.IsLoopback() || ip.IsPrivate() {
			a.Bind, a.Metrics = host, true
		}

		agentsOn[host]++
		c = append(c, a)
	}

	c.divideMemory(agentsOn)
	return c, c.check()
}

// divideMemory gives the agents on one host equal parts of the memory that a single agent would use.
// The parts are percentages, because the sizes of the hosts are unknown here.
//
// Cell agents divide that amount only among themselves. A cell that has grown from a server must
// hold the backlog that the server admitted, or it rejects every tenant's jobs.
func (c Cluster) divideMemory(agentsOn map[string]int) {
	cellsOn := map[string]int{}
	for _, a := range c {
		if a.Role == identity.RoleCell {
			cellsOn[a.Host]++
		}
	}

	for i, a := range c {
		parts := agentsOn[a.Host]
		if a.Role == identity.RoleCell {
			// Every replica must be able to hold the jobs that any leader admits.
			parts = 1
			for _, replica := range c.of(a.Role, a.Cell) {
				parts = max(parts, cellsOn[replica.Host])
			}
		}

		if parts > 1 {
			c[i].MemoryPercent = max(1, agentconfig.MemoryPercentDefault/parts)
		}
	}
}

// ConfigPath returns the path of an agent's configuration in the cluster's directory.
func (a Agent) ConfigPath() string { return path.Join(a.Name, "agent.yaml") }

// hostOf returns the host at which other agents reach an agent. A gateway's names usually belong to
// its load balancer, so only an IP address counts for a gateway.
func hostOf(r identity.Request) string {
	for _, host := range r.Hosts {
		if host == "localhost" {
			return "127.0.0.1"
		}
		if r.Identity.Role != identity.RoleGateway || net.ParseIP(host) != nil {
			return host
		}
	}
	return r.Identity.Name
}

// SystemdFiles returns the units and each agent's configuration, by their paths in the cluster's
// directory.
func (c Cluster) SystemdFiles() (map[string][]byte, error) {
	files := map[string][]byte{}
	units, err := fs.Glob(sources, "systemd/*")
	if err != nil {
		return nil, err
	}

	for _, unit := range units {
		if files[unit], err = sources.ReadFile(unit); err != nil {
			return nil, err
		}
	}

	for _, a := range c {
		text, err := c.Config(a)
		if err != nil {
			return nil, err
		}
		files[a.ConfigPath()] = []byte(text)
	}
	return files, nil
}
