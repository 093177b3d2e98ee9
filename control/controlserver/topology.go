package controlserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	"github.com/fairlead/fairlead/proto/rejection"
)

// These errors reject requests that only a cluster can serve.
var (
	errOneCell = preconditionf(reasonOneCell, "",
		"a single-process server has only one cell: run a cluster for more")
	errNoDrain = preconditionf(reasonOneCell, "",
		"a cell that shares its process with the control plane cannot be drained: stop its "+
			"clients instead")
	errNoLanes = preconditionf(reasonOneCell, "",
		"a single-process server has no other cell to migrate a tenant to: run a cluster")
	errNoGroup = preconditionf(reasonNoGroup, "",
		"a single-process server has no replicas: save and restore it with fairlead backup")
)

const (
	// localReplica is the stored name of the only cell's only replica.
	localReplica command.AgentName = "local"
	// onlyCellDecision is stored as the reason for each tenant's placement in the only cell.
	onlyCellDecision = "the only cell of its process"
	// assignsAtOnce is the number of tenants assigned concurrently, so that they share fsyncs.
	assignsAtOnce = 64
)

// topology holds the differences between a cluster and a process that runs the control plane and
// one cell together. That process has no agents and no placement: its cell is recorded as open and
// is the home of every tenant, so placement's limit on tenants per cell does not apply.
type topology struct {
	server   *Server
	onlyCell cell.ID // empty in a cluster
}

// hasAgents reports whether cells are run by other processes, which the leader must probe, measure,
// reconcile and move tenants between.
func (t topology) hasAgents() bool { return t.onlyCell == "" }

// requireCluster returns nil in a cluster, and otherwise err.
func (t topology) requireCluster(err error) error {
	if t.hasAgents() {
		return nil
	}
	return err
}

// featureLevel returns the level in effect. A single process has no older agent to wait for.
func (t topology) featureLevel() int {
	if t.hasAgents() {
		return int(featureLevel(t.server.machine.View()))
	}
	return command.FeatureLevelMax()
}

// isSilent reports whether an agent has stopped registering. The local replica never registers.
func (t topology) isSilent(o reconcile.Observed, name command.AgentName, now cell.Instant) bool {
	return t.hasAgents() && o.Silent(name, now, *t.server.cfg.Reconcile)
}

// replicasOf returns the agents that may hold a cell's log, or the control plane's if id is empty.
func (t topology) replicasOf(id cell.ID) []state.Agent {
	if !t.hasAgents() {
		return []state.Agent{{Name: localReplica, Cell: id}}
	}
	return slices.DeleteFunc(slices.Collect(t.server.machine.View().Agents("")),
		func(a state.Agent) bool {
			return a.Role == command.RoleGateway || a.Role == command.RoleStandby || a.Cell != id
		})
}

// cellsOfEveryOrganization returns the cells that receive an organization's policy even if they
// have none of its tenants.
func (t topology) cellsOfEveryOrganization() map[cell.ID]bool {
	if t.hasAgents() {
		return map[cell.ID]bool{}
	}
	return map[cell.ID]bool{t.onlyCell: true}
}

// policyError converts a cell's rejection of a policy to a *[cell.FieldError], and returns other
// errors unchanged. The only cell's error keeps its own text, because it may end the process's
// start.
func (t topology) policyError(err error) error {
	r := rejection.From(err)
	if r.GetReason() != rejection.ReasonBadField {
		return err
	}
	problem, remedy := "does not fit in the cell", r.GetMessage()
	if !t.hasAgents() {
		problem, remedy, _ = strings.Cut(strings.TrimPrefix(remedy, r.GetField()+" "), ": ")
	}
	return &cell.FieldError{Field: r.GetField(), Problem: problem, Remedy: remedy}
}

// likelyHome returns the cell in which a new tenant would be placed now.
func (t topology) likelyHome(
	ctx context.Context, lead *leadership, tenant state.Tenant,
) (cell.ID, error) {
	if t.hasAgents() {
		return lead.placer.likelyHome(ctx, tenant)
	}
	return t.onlyCell, nil
}

// ensureHome assigns the tenant to a cell unless it has one. It returns an *unplacedError if no
// cell can take the tenant.
func (t topology) ensureHome(ctx context.Context, lead *leadership, id cell.TenantID) error {
	if _, ok := homeOf(t.server.machine.View(), id); ok {
		return nil
	}
	if t.hasAgents() {
		return lead.placer.place(ctx, id)
	}
	return t.assignOnlyCell(ctx, id)
}

// awaitTenant waits until the only cell knows a tenant that may have been created a moment ago. In
// a cluster it returns at once.
func (t topology) awaitTenant(ctx context.Context, lead *leadership, id cell.TenantID) error {
	home, placed := homeOf(t.server.machine.View(), id)
	if t.hasAgents() || !placed {
		return nil
	}
	return lead.link(home).configure(ctx, policyRef{tenant: id})
}

// ensureRecords creates the records of the cluster and of the only cell if they are missing. In a
// cluster it does nothing.
func (t topology) ensureRecords(ctx context.Context) error {
	s := t.server
	recorded, ok := s.machine.View().Cell(t.onlyCell)
	if t.hasAgents() || (ok && recorded.Phase != placement.PhaseForming) {
		return nil
	}
	if err := s.ensureCluster(ctx, actorControl); err != nil {
		return fmt.Errorf("the cluster's record: %w", err)
	}

	_, err := s.proposeAs(ctx, actorControl, command.CreateCell{
		Cell: t.onlyCell, Kind: placement.KindPooled, Replicas: 1, Time: s.instant(),
	})
	if err != nil && !is[*state.ExistsError](err) {
		return fmt.Errorf("the cell's record: %w", err)
	}

	c, _ := s.machine.View().Cell(t.onlyCell)
	if c.Phase != placement.PhaseForming {
		return nil
	}

	_, err = s.proposeAs(ctx, actorControl, command.SetCellVoters{
		Cell: t.onlyCell, Voters: []command.Replica{{Name: localReplica}}, Generation: c.Generation,
		Time: s.instant(),
	})

	// A concurrent call may have won
	if err != nil && !is[*state.StaleError](err) {
		return fmt.Errorf("the cell's record: %w", err)
	}
	return nil
}

// assignOnlyCell makes the only cell the tenant's home.
func (t topology) assignOnlyCell(ctx context.Context, id cell.TenantID) error {
	if err := t.ensureRecords(ctx); err != nil {
		return err
	}

	s := t.server
	c, _ := s.machine.View().Cell(t.onlyCell)
	groups := placement.Deal(string(id), c.Groups, c.Hand)
	_, err := s.proposeAs(ctx, actorControl, command.Assign{
		Tenant: id, Cell: t.onlyCell, Groups: groups, Decision: onlyCellDecision, Time: s.instant(),
	})
	if is[*state.StaleError](err) {
		return nil // a concurrent call has assigned it
	}
	return err
}

// assignUnplaced assigns every tenant without a cell, such as one whose creation a crash
// interrupted, or one that was stored before placement existed.
func (t topology) assignUnplaced(ctx context.Context) error {
	var all errgroup.Group
	all.SetLimit(assignsAtOnce)
	for tenant := range t.server.machine.View().Unplaced("") {
		all.Go(func() error {
			err := t.assignOnlyCell(ctx, tenant.ID())
			// A tenant whose rules exclude the cell stays without a home, and the others are
			// served.
			if err != nil && !is[*cell.FieldError](err) {
				return fmt.Errorf("the home of tenant %s: %w", tenant.ID(), err)
			}
			return nil
		})
	}
	return all.Wait()
}

// ConfigureCells assigns every tenant to the only cell and sends the cell all policies. It requires
// Config.OnlyCell. Call it after the log is replayed and before the first request, because the
// process may have stopped between a commit and its delivery to the cell.
func (s *Server) ConfigureCells(ctx context.Context) error {
	if s.topology.hasAgents() {
		return errors.New("controlserver: cells of other processes are configured by Run")
	}
	if err := s.topology.ensureRecords(ctx); err != nil {
		return err
	}
	if err := s.topology.assignUnplaced(ctx); err != nil {
		return err
	}

	lead, err := s.leading()
	if err != nil {
		return err
	}

	return lead.link(s.cfg.OnlyCell).configureAll(ctx)
}
