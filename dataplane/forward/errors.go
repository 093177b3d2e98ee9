package forward

import (
	"cmp"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/route"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// reasonCellOverloaded means that too many requests are pending for a cell. Only a forwarder uses
// it.
const reasonCellOverloaded = "CELL_OVERLOADED"

// cutOffMessage replaces the blame for one cell, which is probably healthy. A gateway cannot tell
// the two causes apart.
const cutOffMessage = "this gateway is cut off from the cluster, or the whole cluster is down"

func rejectNotApplied(u *upstream) error {
	if u.f.cutOff() {
		return gateway.Unavailable(rejection.ReasonNotApplied,
			"%s (%s): nothing was done, try again", cutOffMessage,
			cmp.Or(u.expiredCertificate(), "it reaches no leader of any cell or the control plane"))
	}
	return gateway.Unavailable(rejection.ReasonNotApplied,
		"%s has no leader that accepts requests (%s): nothing was done, try again",
		u.name(), u.state())
}

func rejectUnknown(u *upstream, agent string) error {
	cause := u.blame(fmt.Sprintf("no response arrived from %s of %s", agent, u.name()))
	return gateway.Unavailable(rejection.ReasonOutcomeUnknown,
		"%s: the outcome is unknown, repeat the request with the same idempotency key", cause)
}

func rejectDeadline(u *upstream, sent bool) error {
	const code = connect.CodeDeadlineExceeded
	if sent {
		return gateway.Rejectf(code, &pb.Rejection{Reason: rejection.ReasonOutcomeUnknown},
			"%s: the outcome is unknown, repeat the request with the same idempotency key",
			u.blame("the deadline passed before "+u.name()+" responded"))
	}
	return gateway.Rejectf(code, &pb.Rejection{Reason: rejection.ReasonNotApplied},
		"%s: nothing was done",
		u.blame("the deadline passed before a leader of "+u.name()+" accepted the request"))
}

// blame returns the cause of a failure at u, unless the gateway itself is cut off.
func (u *upstream) blame(cause string) string {
	if u.f.cutOff() {
		return cutOffMessage
	}
	return cause
}

// rejectOverload blames the cell and not the tenant, because the caller can only retry later.
func rejectOverload(u *upstream, limit string, value, bound int64) error {
	r := gateway.Exceeded(limit, cell.ScopeCell, value, bound)
	r.Reason = reasonCellOverloaded
	return gateway.Rejectf(connect.CodeUnavailable, r,
		"%s of %s would be %d at this gateway, but the limit is %d: nothing was done, "+
			"try again later", limit, u.name(), value, bound)
}

func rejectTenant(tenant cell.TenantID, limit string, value, bound int64) error {
	r := gateway.Exceeded(limit, cell.ScopeTenant, value, bound)
	return gateway.Rejectf(connect.CodeResourceExhausted, r,
		"%s of tenant %s would be %d at this gateway, but the limit is %d: "+
			"wait for requests to complete, or batch them", limit, tenant, value, bound)
}

// rejectMoving rejects a request that has waited too long for a migration.
func rejectMoving(tenant cell.TenantID) error {
	message := "it is being migrated, and that is taking longer than a request can wait: nothing " +
		"was done, try again"
	if tenant != "" {
		message = fmt.Sprintf("tenant %s: %s", tenant, message)
	}
	return gateway.Unavailable(rejection.ReasonNotApplied, "%s", message)
}

// rejectWaiting rejects a request beyond a waiting limit: the tenant's, or the gateway's if tenant
// is empty. The scope is the cell in both cases, because the platform caused the migration.
func rejectWaiting(tenant cell.TenantID, limit string, value, bound int64) error {
	owner := "this gateway"
	if tenant != "" {
		owner = "tenant " + string(tenant)
	}
	r := gateway.Exceeded(limit, cell.ScopeCell, value, bound)
	r.Reason = rejection.ReasonNotApplied
	return gateway.Rejectf(connect.CodeUnavailable, r,
		"%s of %s would be %d, but the limit is %d while a tenant is being migrated: "+
			"nothing was done, try again", limit, owner, value, bound)
}

// rejectUnrouted rejects a call that has waited in vain for its route.
func rejectUnrouted(c *call) error {
	if c.caller.Tenant != "" || c.named == "" {
		return rejectUnplaced(c.caller.Tenant)
	}
	return gateway.Unavailable(rejection.ReasonNotApplied,
		"this gateway does not know cell %.128q, and its routes may be outdated: nothing was done; "+
			"check the name, or wait for the control plane to respond", c.named)
}

func rejectUnplaced(tenant cell.TenantID) error {
	return gateway.Unavailable(rejection.ReasonUnplaced,
		"tenant %s has no cell: nothing was done; an operator can see why with: %s",
		tenant, display.Command("placement explain", tenant))
}

// rejectHeld rejects a tenant whose cell was abandoned or, if lost is empty, that is held.
func rejectHeld(tenant cell.TenantID, lost cell.ID) error {
	why, command := "is held after a restore", "fairlead cluster recovery status"
	if lost != "" {
		why = fmt.Sprintf("was in the lost cell %s and has not been restored yet", lost)
		command = display.Command("backup restore", display.Flag("cell", string(lost)))
	}
	return gateway.Unavailable(rejection.ReasonTenantHeld,
		"tenant %s %s: nothing was done; an operator can resolve this with: %s",
		tenant, why, command)
}

func rejectForeignCell(c cell.Caller, named cell.ID) error {
	return gateway.Denied(rejection.ReasonNotAllowed,
		"API key %s belongs to tenant %s, which is not in cell %.128q: remove the header %s",
		c.Key, c.Tenant, named, wire.HeaderCell)
}

func rejectUnknownCell(t *route.Table, named cell.ID) error {
	if len(t.Cells()) == 0 {
		return rejectNoCell(t)
	}
	return rejection.New(connect.CodeNotFound, &pb.Rejection{
		Reason: rejection.ReasonNotFound, Field: wire.HeaderCell,
		Message: fmt.Sprintf("cell %.128q does not exist: name one of %s", named, cellNames(t)),
	})
}

func rejectNoCell(t *route.Table) error {
	if len(t.Cells()) == 0 {
		return gateway.Unavailable(rejection.ReasonNotApplied,
			"this gateway knows of no cell: nothing was done; create one, or wait for the "+
				"control plane to respond")
	}
	return gateway.BadField(wire.HeaderCell,
		"a platform API key must name a cell: send the header %s with one of %s",
		wire.HeaderCell, cellNames(t))
}

// cellNames lists the first few cells.
func cellNames(t *route.Table) string {
	const maximum = 10
	var names []string
	for _, c := range t.Cells() {
		if len(names) == maximum {
			return strings.Join(names, ", ") + fmt.Sprintf(" and %d more", len(t.Cells())-maximum)
		}
		names = append(names, string(c.Name))
	}
	return strings.Join(names, ", ")
}

func rejectClosing() error {
	return gateway.Unavailable(rejection.ReasonNotApplied,
		"this gateway is stopping: nothing was done, try another")
}
