package forward

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/dataplane/route"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// pollRoutes is how often a request that waits for its route checks the routes again.
	pollRoutes = 100 * time.Millisecond
	// routesLagMax is how far a control agent that sends heartbeats may be behind its leader.
	routesLagMax = time.Second
)

// errUnplaced is returned when a tenant has no cell.
var errUnplaced = errors.New("gateway: the tenant has no cell")

// find returns the upstream for c. It waits for a tenant that has no cell, or for a worker's cell
// that is not in the routes, because either may just have been created.
func (f *Forwarder) find(ctx context.Context, c *call) (*upstream, error) {
	table := f.cfg.Routes()
	id, err := locate(table, c)
	if f.awaitsRoutes(table, c, err) {
		full := f.unplaced.Add(1) > int64(f.cfg.ParkedPerCellMax)
		defer f.unplaced.Add(-1)
		for f.awaitsRoutes(table, c, err) {
			if full || time.Since(c.began) >= f.cfg.ParkMax || sleep.For(ctx, pollRoutes) != nil {
				return nil, rejectUnrouted(c)
			}
			table = f.cfg.Routes()
			id, err = locate(table, c)
		}
	}

	if err != nil {
		return nil, err
	}
	return f.upstream(table, id)
}

// awaitsRoutes reports whether later routes may resolve an error of locate. A worker discards its
// outcomes or exits when it is told that its cell does not exist, so that takes routes which the
// control plane has confirmed since the call arrived.
func (f *Forwarder) awaitsRoutes(t *route.Table, c *call, err error) bool {
	switch {
	case errors.Is(err, errUnplaced):
		return true
	case err == nil || connect.CodeOf(err) != connect.CodeNotFound:
		return false
	case c.service != rpc.WorkerServiceName || f.cfg.Heard == nil:
		return false
	default:
		// The confirmation is read first, because it may have come with routes newer than t.
		return f.cfg.Heard().Sub(c.arrived) < routesLagMax || f.cfg.Routes() != t || t.Beginning()
	}
}

// locate returns the cell that serves c, or control.
func locate(t *route.Table, c *call) (cell.ID, error) {
	switch {
	case c.ServedBy == wire.TenantCell:
		return home(t, c.caller.Tenant)
	case c.ServedBy != wire.NamedCell || c.platformPoll:
		return control, nil
	case c.caller.Tenant != "":
		return locateForTenant(t, c)
	default:
		return locateForPlatform(t, c)
	}
}

// locateForTenant returns a tenant's home for a call that may name a cell. A tenant may name only
// the homes of its own lanes. Its workers may name any cell, because the tenant may have moved.
func locateForTenant(t *route.Table, c *call) (cell.ID, error) {
	id, err := home(t, c.caller.Tenant)
	if err != nil || c.named == "" || c.named == id || c.service == rpc.WorkerServiceName {
		return id, err
	}

	l, _ := t.Lane(c.caller.Tenant)
	if batch, _ := l.Home(cell.ClassBatch); c.named != batch {
		return "", rejectForeignCell(c.caller, c.named)
	}
	return id, nil
}

// locateForPlatform returns the cell that a caller without a tenant names, or the default cell.
func locateForPlatform(t *route.Table, c *call) (cell.ID, error) {
	if c.named != "" {
		if _, ok := t.Cell(c.named); !ok {
			return "", rejectUnknownCell(t, c.named)
		}
		return c.named, nil
	}

	// A worker that names no cell must keep working when a second cell appears.
	only, ok := t.DefaultCell()
	if ok && (len(t.Cells()) == 1 || c.service == rpc.WorkerServiceName) {
		return only.Name, nil
	}
	return "", rejectNoCell(t)
}

// home returns the cell of the tenant's interactive lane, where requests go first. That cell
// redirects them if the batch lane is elsewhere.
func home(t *route.Table, tenant cell.TenantID) (cell.ID, error) {
	l, ok := t.Lane(tenant)
	if !ok {
		return "", errUnplaced
	}
	if _, ok := t.Cell(l.Cell); !ok {
		return "", rejectHeld(tenant, l.Cell) // only an operator can end this, so do not wait
	}
	return l.Cell, nil
}
