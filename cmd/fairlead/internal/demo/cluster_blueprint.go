package demo

import (
	"context"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

// blueprint describes a cluster's cells, tenants and workers. Every cluster also has three control
// agents and a gateway.
type blueprint struct {
	title     string         // shown above the view
	control   []string       // environment variables of the control agents
	cells     map[string]int // the number of replicas of each
	dedicated string         // the dedicated cell, if any
	tenants   []Tenant
	attempts  int      // per call by a tenant's application
	workers   []string // the cells that each have a worker process
	script    func(*clusterDemo, context.Context) (Report, error)
}

func (b blueprint) agents() []launch.Agent { return launch.Agents(3, b.cells, 1) }

// Tenant is a tenant and the cell that it is pinned to, if any.
type Tenant struct{ Name, Cell string }

// The cells of the failover demo.
const (
	cellA = "cell-a"
	cellB = "cell-b"
)

// failovers returns the blueprint of the failover demo.
func failovers() blueprint {
	return blueprint{
		title: "A cluster on this machine: 3 control agents, cell-a with 3 replicas, cell-b with 1, " +
			"a gateway and 2 workers.",
		cells: map[string]int{cellA: 3, cellB: 1}, workers: []string{cellA, cellB},
		tenants:  []Tenant{{"acme", cellA}, {"globex", cellB}},
		script:   (*clusterDemo).killLeaders,
		attempts: 50, // more than fit into submitTimeout
	}
}
