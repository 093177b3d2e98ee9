package reconcile

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
)

func TestNewTenantAvoidsANearlyFullDisk(t *testing.T) {
	for full, other := range map[cell.ID]cell.ID{"east": "west", "west": "east"} {
		c := newCluster(t)
		for _, id := range []cell.ID{"east", "west"} {
			c.apply(command.CreateCell{
				Cell: id, Kind: placement.KindPooled, Replicas: 1, Time: c.now,
			})
			c.agent(command.AgentName(id+"-1"), id)
		}
		c.seen.Storage = map[cell.ID]*placement.Storage{
			full:  {ArrivalMax: placement.Space{Memory: 1 << 30, Disk: 1 << 20}},
			other: {ArrivalMax: placement.Space{Memory: 1 << 30, Disk: 1 << 30}},
		}

		c.apply(command.CreateTenant{Tenant: "acme", Time: c.now})
		for range 3 { // the cells take two steps to open
			for _, a := range c.step() {
				c.do(a)
			}
		}

		if home := c.view().Homes("acme")[0].Cell; home != other {
			t.Errorf("%s is nearly full, and acme is placed in %q", full, home)
		}
	}
}
