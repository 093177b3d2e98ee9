// Package scene describes a cell at one moment with the data that a replay needs and the flight
// recorder lacks: policies, workers, backlogs and running jobs. Start with [Scene].
//
// A scene is sent, never stored. Its size grows with tenants and slots, not with waiting jobs.
package scene

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/budget"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// QueuesMax limits Scene.Queues and Scene.Running.
const QueuesMax = 50_000

// Scene is a cell at one moment.
type Scene struct {
	Time          cell.Instant
	Sched         sched.Config
	ByUnit        bool                 // cost is not slot time
	Objectives    [2]tenancy.Objective // of tenants that have none
	Organizations []tenancy.OrganizationPolicy
	Tenants       map[cell.TenantID]int  // indexes into Policies
	Policies      []tenancy.TenantPolicy // without a name: most tenants share theirs
	Budgets       []budget.Share         // except those that apply per key
	Workers       []Workers
	Queues        []Jobs
	Running       []Jobs

	places map[tenancy.TenantPolicy]int
}

// Workers is a set of live workers with the same offer.
type Workers struct {
	Operations   []cell.Operation
	Group        cell.WorkerGroup
	Classes      [2]bool
	Count, Slots int64
	// Away counts their other slots, which run the jobs of other cells.
	Away int64
}

// Jobs are some jobs of one lane and operation.
type Jobs struct {
	Lane      cell.Lane
	Operation cell.Operation // empty when it is not known
	Count     int64
	Since     cell.Instant // when the first began to wait, or to run
	Estimate  cell.Cost    // of one; 0 when none has ended
}

// SetPolicy adds a tenant, or replaces its policy.
func (s *Scene) SetPolicy(p tenancy.TenantPolicy) {
	if s.Tenants == nil {
		s.Tenants = map[cell.TenantID]int{}
	}
	if s.places == nil {
		s.places = map[tenancy.TenantPolicy]int{}
	}

	id := p.Tenant
	p.Tenant, p.Epoch = "", 1
	i, ok := s.places[p]
	if !ok {
		i, s.Policies = len(s.Policies), append(s.Policies, p)
		s.places[p] = i
	}
	s.Tenants[id] = i
}

// Policy returns a tenant's policy, or the default for one that the cell does not know.
func (s *Scene) Policy(id cell.TenantID) tenancy.TenantPolicy {
	p := tenancy.TenantPolicy{Weight: cell.WeightDefault, Epoch: 1}
	if i, ok := s.Tenants[id]; ok && i >= 0 && i < len(s.Policies) {
		p = s.Policies[i]
	}
	p.Tenant = id
	return p
}

// Objective returns a lane's SLO.
func (s *Scene) Objective(id cell.Lane) tenancy.Objective {
	p := s.Policy(id.Tenant)
	return p.Terms.Objective(id.Class, s.Objectives)
}

// AddWorkers adds workers, merging them with those that have the same offer.
func (s *Scene) AddWorkers(w Workers) {
	for i := range s.Workers {
		x := &s.Workers[i]
		if x.Group == w.Group && x.Classes == w.Classes && slices.Equal(x.Operations, w.Operations) {
			x.Count, x.Slots, x.Away = x.Count+w.Count, x.Slots+w.Slots, x.Away+w.Away
			return
		}
	}
	s.Workers = append(s.Workers, w)
}

// Serves reports whether the workers run a class and operation for a tenant with the given shuffle
// shard.
func (w *Workers) Serves(c cell.Class, op cell.Operation, hand uint64) bool {
	return w.Classes[c.Index()] && w.Group.In(hand) && cell.Offers(w.Operations, op)
}

// Slots returns the slots of all workers.
func (s *Scene) Slots() (slots int64) {
	for _, w := range s.Workers {
		slots += w.Slots
	}
	return slots
}

// Encode returns the form that Decode reads.
func (s *Scene) Encode() ([]byte, error) { return json.Marshal(s) }

// Decode reads a scene. It ignores fields from later releases.
func Decode(data []byte) (*Scene, error) {
	s := &Scene{}
	if err := json.Unmarshal(data, s); err != nil {
		return nil, fmt.Errorf("reading the cell's state: %w", err)
	}
	for _, j := range slices.Concat(s.Queues, s.Running) {
		if j.Lane.Class != cell.ClassInteractive && j.Lane.Class != cell.ClassBatch {
			return nil, errors.New("the cell's state has jobs of an unknown class")
		}
	}
	return s, nil
}
