package client

import (
	"cmp"
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/rejection"
)

// headerTenant names the tenant that a call acts for.
const headerTenant = "Fairlead-Tenant"

// actingTenant is the tenant that calls act for. Nil means the client's configured tenant.
type actingTenant struct {
	id     string
	header []string
	fault  *Error // returned by every call if the ID is invalid
}

func (t *actingTenant) tenant() string {
	if t == nil {
		return ""
	}
	return t.id
}

func parseTenant(field, id string) *actingTenant {
	parsed, err := cell.ParseTenantID(field, id)
	if fe, ok := errors.AsType[*cell.FieldError](err); ok {
		return &actingTenant{fault: &Error{
			Code: connect.CodeInvalidArgument, Reason: rejection.ReasonBadField, Field: field,
			Message: fe.Error(), cause: err,
		}}
	}
	return &actingTenant{id: string(parsed), header: []string{cell.EscapeID(string(parsed))}}
}

// ForTenant returns a client that acts for the given tenant, overriding [Config.Tenant]. The API
// key must belong to the platform or to the tenant's organization and have the submit or read
// scope. Take the ID from an authenticated identity, never from user input.
//
// The returned client is cheap and needs no Close, so you can create one per request. It shares its
// parent's connections, retry budget and in-flight limits, and concurrent submissions for one
// tenant are coalesced across clients. If the ID is invalid, every call returns [ErrInvalid].
func (c *Client) ForTenant(id string) *Client {
	next := *c
	next.actingAs, next.root = parseTenant("tenant", id), cmp.Or(c.root, c)
	return &next
}

type tenantKey struct{}

// context attaches t to ctx, from which [bearer] sets the tenant header.
func (t *actingTenant) context(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return context.WithValue(ctx, tenantKey{}, t)
}

// check returns an error if the tenant's ID is invalid. It is a copy, which callers may modify.
func (t *actingTenant) check() error {
	if t == nil || t.fault == nil {
		return nil
	}
	return new(*t.fault)
}
