package controlserver

import (
	"context"
	"errors"
	"slices"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
)

// laneOf returns a tenant's interactive lane. It represents both lanes, which share a cell unless
// the tenant is moving.
func laneOf(id cell.TenantID) cell.Lane {
	return cell.Lane{Tenant: id, Class: cell.ClassInteractive}
}

// homeOf returns a tenant's cell. While its lanes are in different cells, it returns the
// interactive lane's.
func homeOf(v state.View, id cell.TenantID) (cell.ID, bool) {
	a, ok := v.AssignmentOf(laneOf(id))
	return a.Cell, ok
}

// cellsOf returns the cells that need a tenant's policy: those of its lanes, and both cells of a
// live migration.
func cellsOf(v state.View, id cell.TenantID) []cell.ID {
	var out []cell.ID
	add := func(c cell.ID) {
		if c != "" && !slices.Contains(out, c) {
			out = append(out, c)
		}
	}
	for _, a := range v.Homes(id) {
		add(a.Cell)
	}

	if m, ok := v.MigrationOf(id); ok && !m.Done() {
		add(m.Source)
		add(m.Target)
	}
	return out
}

// mayServe reports whether a cell runs a tenant's jobs, or could begin to with the policy that it
// has: [Moves.confirmPolicy] may have run a moment ago.
func mayServe(v state.View, tenant cell.TenantID, id cell.ID) bool {
	if homes := v.Homes(tenant); homes[0].Cell == id || homes[1].Cell == id {
		return true
	}
	m, ok := v.MigrationOf(tenant)
	return ok && m.Names(id) && (m.State == migrate.Ramping || m.State == migrate.Reversing)
}

// settleTenant places a tenant that has no cell, and sends its policy to its cells.
func (s *Server) settleTenant(ctx context.Context, lead *leadership, id cell.TenantID) error {
	if err := s.topology.ensureHome(ctx, lead, id); err != nil {
		return err
	}
	return s.configureTenant(ctx, lead, id)
}

// configureTenant sends a tenant's policy to all its cells concurrently. It returns a *behindError
// that names each cell that may serve the tenant and has not confirmed.
func (s *Server) configureTenant(
	ctx context.Context, lead *leadership, tenant cell.TenantID,
) error {
	cells := cellsOf(s.machine.View(), tenant)
	_, errs := askAll(cells, func(id cell.ID) (any, error) {
		return nil, lead.link(id).configure(ctx, policyRef{tenant: tenant})
	})
	all := &behindError{}
	for i, id := range cells {
		if errs[i] != nil && mayServe(s.machine.View(), tenant, id) {
			all.cells, all.cause = append(all.cells, id), errors.Join(all.cause, errs[i])
		}
	}

	if all.cause == nil {
		return nil
	}
	return all
}

// serves reports whether a cell exists and has a log.
func serves(v state.View, id cell.ID) bool {
	c, ok := v.Cell(id)
	return ok && c.Serves()
}
