package controlserver

import (
	"context"
	"fmt"
	"slices"
	"time"
	"uuid"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	keyIDPrefix = "key_"
	listKeys    = "keys"
	// KeyLifetimeMax limits the lifetime of an expiring API key to a century, so that every expiry
	// fits in 64 bits of nanoseconds.
	KeyLifetimeMax = 100 * 365 * 24 * time.Hour
)

// keyService implements KeyService.
type keyService struct{ *Server }

// Keys returns the handler of KeyService.
func (s *Server) Keys() rpc.KeyServiceHandler { return keyService{s} }

// CreateKey implements KeyService. The secret appears only in this response.
func (s keyService) CreateKey(
	ctx context.Context, r *pb.CreateKeyRequest,
) (_ *pb.CreateKeyResponse, err error) {
	defer s.convertError(ctx, &err)
	c, err := createKey(r, s.instant())
	if err != nil {
		return nil, err
	}

	secret := NewSecret()
	c.Key, c.Hash = command.KeyID(keyIDPrefix+uuid.NewV7().String()), secret.Hash()
	k, err := s.changeKey(ctx, c)
	if err != nil {
		return nil, err
	}
	return &pb.CreateKeyResponse{Key: s.keyMessage(k), Secret: secret.Reveal()}, nil
}

// createKey returns the command for r, without the key's id and hash.
func createKey(r *pb.CreateKeyRequest, now cell.Instant) (command.CreateKey, error) {
	c := command.CreateKey{Description: r.GetDescription(), Time: now}
	var in parser
	if r.GetTenant() != "" {
		in.tenant("tenant", &c.Tenant, r.GetTenant())
	}

	in.organization("organization", &c.Organization, r.GetOrganization())
	for i, scope := range r.GetScopes() {
		p, err := permission(fmt.Sprintf("scopes[%d]", i), scope)
		in.keep(err)
		c.Permissions = append(c.Permissions, p)
	}

	slices.Sort(c.Permissions)
	c.Operations = wire.Names[cell.Operation](r.GetOperations())
	if r.GetLifetime() != nil {
		d, err := lifetime(r.GetLifetime())
		in.keep(err)
		c.Expires = now.Add(d)
	}
	return c, in.err
}

func lifetime(m *durationpb.Duration) (time.Duration, error) {
	d := m.AsDuration()
	if err := m.CheckValid(); err != nil || d <= 0 || d > KeyLifetimeMax {
		return 0, cell.Invalidf("lifetime", "leave it out for a key that never expires",
			"is %v, outside 1 ns to %v", d, KeyLifetimeMax)
	}
	return d, nil
}

// RevokeKey implements KeyService. By the time it returns, this replica rejects the key.
func (s keyService) RevokeKey(
	ctx context.Context, r *pb.RevokeKeyRequest,
) (_ *pb.RevokeKeyResponse, err error) {
	defer s.convertError(ctx, &err)
	id, err := s.resolveKeyID(ctx, r.GetId())
	if err != nil {
		return nil, err
	}
	if state.IsMark(id) {
		return nil, &state.NotFoundError{Kind: state.KindKey, ID: string(id)}
	}

	k, err := s.changeKey(ctx, command.RevokeKey{Key: id, Time: s.instant()})
	if err == nil && k.Tenant == "" {
		s.mark(ctx, s.machine.View().KeysToMark()...)
	}
	s.awaitRecorded(ctx)
	return &pb.RevokeKeyResponse{Key: s.keyMessage(k)}, err
}

// resolveKeyID accepts an API key's id or its secret, and returns the id. Someone who finds a
// leaked key has only the secret. The secret appears in no error and no log.
func (s keyService) resolveKeyID(ctx context.Context, text string) (command.KeyID, error) {
	secret, err := ParseSecret("id", text)
	if err != nil {
		return command.KeyID(text), nil //nolint:nilerr // then it is an id, or will not be found
	}
	if err := s.verify(ctx); err != nil { // a stale replica may not know the key yet
		return "", err
	}
	k, ok := s.machine.View().KeyByHash(secret.Hash())
	if !ok {
		return "", &state.NotFoundError{Kind: state.KindKey, ID: secretMask}
	}
	return k.ID, nil
}

func (s *Server) changeKey(ctx context.Context, c command.Command) (state.Key, error) {
	// The change may drop a platform key whose revocation has no mark yet, as after a crash.
	if create, _ := c.(command.CreateKey); create.Tenant == "" {
		s.mark(ctx, s.machine.View().KeysToMark()...)
	}

	r, err := s.propose(ctx, c)
	if err != nil {
		return state.Key{}, err
	}
	s.cfg.Log.InfoContext(ctx, "key changed", "command", command.Name(c),
		"key", string(r.Key.ID),
		"tenant", string(r.Key.Tenant))
	return r.Key, nil
}

// ListKeys implements KeyService.
func (s keyService) ListKeys(
	ctx context.Context, r *pb.ListKeysRequest,
) (_ *pb.ListKeysResponse, err error) {
	defer s.convertError(ctx, &err)
	list, tenant := listKeys, cell.TenantID("")
	if r.GetTenant() != "" {
		t, err := s.tenant("tenant", r.GetTenant())
		if err != nil {
			return nil, err
		}
		tenant = t.ID()
		list += " of " + string(tenant)
	}

	size, after, err := pageOf(list, r)
	if err != nil {
		return nil, err
	}

	rows := withoutMarks(s.machine.View().Keys(command.KeyID(after)))
	if tenant != "" {
		rows = s.machine.View().KeysOf(tenant, command.KeyID(after))
	}

	keys, next := page(list, size, rows, func(k state.Key) string { return string(k.ID) },
		s.keyMessage)
	return &pb.ListKeysResponse{Keys: keys, NextPageToken: next}, s.verify(ctx)
}

func (s keyService) keyMessage(k state.Key) *pb.Key {
	m := &pb.Key{
		Id: string(k.ID), Tenant: string(k.Tenant), Description: k.Description,
		CreateTime: wire.Time(k.Created), ExpireTime: wire.Time(k.Expires), RevokeTime: wire.Time(k.Revoked),
		Organization: string(k.Organization), LastUseTime: wire.Time(s.lastUse(k)),
	}
	m.Scopes = wire.Each(k.Permissions, func(p cell.Permission) pb.Scope { return pb.Scope(p) })
	m.Operations = wire.Strings(k.Operations)
	return m
}

func permission(field string, s pb.Scope) (cell.Permission, error) {
	for _, p := range cell.Permissions() {
		if pb.Scope(p) == s {
			return p, nil
		}
	}
	return 0, cell.Invalidf(field,
		"use one or more of SCOPE_SUBMIT, SCOPE_READ, SCOPE_WORK, SCOPE_OPERATE, SCOPE_ADMIN "+
			"and SCOPE_PROVISION",
		"is %s, which is not a scope", s)
}
