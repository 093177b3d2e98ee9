package controlserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The bounds of tenants that come into being by the first jobs for them.
const (
	// FirstUseTenantsDefault is how many tenants there may be before first use creates no more: a
	// program that makes ids up must not fill control.
	FirstUseTenantsDefault = 100_000
	// FirstUseRateDefault is how many it creates a second, and FirstUseBurst how many at once: an
	// application that comes over with all its customers has them within minutes.
	FirstUseRateDefault = 50
	FirstUseBurst       = 10_000

	limitFirstUseTenants = "first_use_tenants_max"
	limitFirstUseRate    = "first_use_rate"
)

// FirstUse says how tenants come into being by the first jobs that are submitted for them.
type FirstUse struct {
	// TenantsMax is how many tenants there may be, however created, before first use creates no
	// more. 0 creates none. Beyond it the answer is 429.
	TenantsMax int
	// Rate is how many are created a second. Beyond it the answer is 503 with the time to wait.
	// Default [FirstUseRateDefault].
	Rate int
}

// opening are the tenants that are created just now: until their cell knows of them, nobody may be
// sent there. It also bounds how many first use creates.
type opening struct {
	mu      sync.Mutex
	tenants map[cell.TenantID]*search
	level   float64 // of the bucket of first use, as of at
	at      time.Time
}

// search is one look for a tenant, which others wait for.
type search struct {
	key    string
	create bool
	done   chan struct{} // closed once err is set
	err    error
}

// begin returns the search for the tenant, and whether it is the caller's, who then has to end it.
func (o *opening) begin(id cell.TenantID, key string, create bool) (s *search, first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if s, ok := o.tenants[id]; ok {
		return s, false
	}
	if o.tenants == nil {
		o.tenants = map[cell.TenantID]*search{}
	}
	s = &search{key: key, create: create, done: make(chan struct{})}
	o.tenants[id] = s
	return s, true
}

func (o *opening) end(id cell.TenantID, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.tenants[id]
	delete(o.tenants, id)
	s.err = err
	close(s.done)
}

func (o *opening) has(id cell.TenantID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, ok := o.tenants[id]
	return ok
}

// creating returns the tenants that a call may be creating.
func (o *opening) creating() map[cell.TenantID]bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	ids := make(map[cell.TenantID]bool, len(o.tenants))
	for id, s := range o.tenants {
		ids[id] = s.create
	}
	return ids
}

// take counts one tenant that first use creates. It returns a *[cell.LimitError] when there have
// been too many of late.
func (o *opening) take(now time.Time, rate int) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.level = max(0, o.level-max(0, now.Sub(o.at).Seconds())*float64(rate))
	o.at = now
	if o.level+1 > FirstUseBurst {
		return &cell.LimitError{
			Limit: limitFirstUseRate, Scope: cell.ScopeCell, Value: int64(rate) + 1, Bound: int64(rate), RetryAfter: time.Second,
			Remedy: "try again, or create tenants beforehand with fairlead tenant create",
		}
	}
	o.level++
	return nil
}

// Tenant returns the organization of a tenant, for a gateway in the same process. It returns false
// for one that does not exist, or whose cell may not know it yet. It does not block.
func (s *Server) Tenant(id cell.TenantID) (parent cell.OrganizationID, known bool) {
	t, ok := s.machine.View().Tenant(id)
	return t.Policy.Organization, ok && !s.opening.has(id)
}

// FindTenant returns the organization of a tenant once jobs can be submitted for it. One that does
// not exist is created when create is set, the operator allows it and the key may submit for it:
// once, however many ask at a time. Its error is the API's: not_found for one that there is not.
func (s *Server) FindTenant(
	ctx context.Context, id cell.TenantID, key string, create bool,
) (cell.OrganizationID, error) {
	parent, err := s.search(ctx, id, key, create)
	if err != nil {
		return "", s.fail(ctx, err)
	}
	return parent, nil
}

func (s *Server) search(
	ctx context.Context, id cell.TenantID, key string, create bool,
) (cell.OrganizationID, error) {
	if err := s.needLevel(cell.Level3, "Fairlead-Tenant"); err != nil {
		return "", err
	}
	for {
		look, first := s.opening.begin(id, key, create)
		if first {
			// Others wait for it: that this caller goes away does not end it.
			detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
			defer cancel()
			parent, err := s.findTenant(detached, id, key, create)
			s.opening.end(id, err)
			return parent, err
		}
		select {
		case <-look.done:
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
		if look.err != nil && look.key == key && look.create == create {
			return "", look.err
		}
		if parent, ok := s.Tenant(id); ok {
			return parent, nil
		}
	}
}

// findTenant is search for the one caller whose turn it is.
func (s *Server) findTenant(
	ctx context.Context, id cell.TenantID, key string, create bool,
) (cell.OrganizationID, error) {
	r, err := s.leading()
	if err != nil {
		return "", err
	}
	if err := s.verify(ctx); err != nil {
		return "", err
	}
	view := s.machine.View()
	if t, ok := view.Tenant(id); ok {
		if home, ok := homeOf(view, id); ok && s.shared != nil {
			err = r.link(home).configure(ctx, changed{tenant: id}) // it may be a moment old
		}
		return t.Policy.Organization, err
	}
	if view.Deleted(id) { // an application that goes on submitting must not bring it back
		create = false
	}
	k, ok := view.Key(command.KeyID(key))
	if !ok || !k.LiveAt(s.instant()) || k.Tenant != "" || !slices.Contains(k.Permissions, cell.PermissionSubmit) {
		create = false
	}
	if !create || s.cfg.FirstUse.TenantsMax == 0 {
		return "", s.noTenant(id, k.Organization)
	}
	if n := view.TenantsLen(); n >= s.cfg.FirstUse.TenantsMax {
		return "", &cell.LimitError{
			Limit: limitFirstUseTenants, Scope: cell.ScopeTenant, Value: int64(n) + 1, Bound: int64(s.cfg.FirstUse.TenantsMax),
			Remedy: "create the tenant with fairlead tenant create, or raise the bound",
		}
	}
	if err := s.opening.take(s.cfg.Now(), s.cfg.FirstUse.Rate); err != nil {
		return "", err
	}
	c := s.newcomer(id)
	if k.Organization != "" {
		c.Organization = k.Organization
	}
	for _, warning := range s.alike(id) {
		s.cfg.Log.WarnContext(ctx, "a tenant is created by its first job, and its id is like another's",
			"tenant", string(id), "warning", warning)
	}
	t, err := s.changeTenantAs(ctx, key, c)
	if _, exists := errors.AsType[*state.ExistsError](err); exists { // an operator was first
		t, err = s.tenant("id", string(id))
	}
	return t.Policy.Organization, err
}

// noTenant says that a tenant does not exist, and which one may have been meant. A key of an
// organization learns of no other's tenants.
func (s *Server) noTenant(id cell.TenantID, of cell.OrganizationID) error {
	var alike []string
	for t := range s.machine.View().TenantsAlike(id) {
		if (of == "" || t.Policy.Organization == of) && len(alike) < alikeMax {
			alike = append(alike, string(t.ID()))
		}
	}
	return &noTenantError{id, strings.Join(alike, ", ")}
}

// noTenantError is returned for a tenant that a request names and there is not.
type noTenantError struct {
	id    cell.TenantID
	alike string // ids that differ only in the case of letters
}

func (e *noTenantError) Error() string {
	if e.alike != "" {
		return fmt.Sprintf("tenant %.140q does not exist: did you mean %s?", e.id, e.alike)
	}
	return fmt.Sprintf("tenant %.140q does not exist: check the id, or create it with fairlead tenant create", e.id)
}

// RecordAccess adds to the audit how often an operator's key called which methods for a tenant.
func (s *Server) RecordAccess(ctx context.Context, key string, tenant cell.TenantID, calls map[string]int64) error {
	c := command.RecordAccess{Tenant: tenant, Time: s.instant()}
	for method, n := range calls {
		c.Calls = append(c.Calls, command.Calls{Method: method, Count: n})
	}
	slices.SortFunc(c.Calls, func(a, b command.Calls) int { return strings.Compare(a.Method, b.Method) })
	_, err := s.proposeAs(ctx, key, c)
	return err
}

// FindTenant implements RegistryService.
func (r registry) FindTenant(
	ctx context.Context, req *fairleadv1.FindTenantRequest,
) (*fairleadv1.FindTenantResponse, error) {
	if _, err := r.peer(ctx); err != nil {
		return nil, r.fail(ctx, err)
	}
	id, err := cell.ParseTenantID("tenant", req.GetTenant())
	if err != nil {
		return nil, r.fail(ctx, err)
	}
	parent, err := r.Server.FindTenant(ctx, id, req.GetKey(), req.GetCreate())
	if err != nil {
		return nil, err
	}
	return &fairleadv1.FindTenantResponse{Organization: string(parent)}, nil
}

// RecordAccess implements RegistryService.
func (r registry) RecordAccess(
	ctx context.Context, req *fairleadv1.RecordAccessRequest,
) (*fairleadv1.RecordAccessResponse, error) {
	if _, err := r.peer(ctx); err != nil {
		return nil, r.fail(ctx, err)
	}
	if err := r.Server.RecordAccess(ctx, req.GetKey(), cell.TenantID(req.GetTenant()), req.GetCalls()); err != nil {
		return nil, r.fail(ctx, fmt.Errorf("record an operator's access: %w", err))
	}
	return &fairleadv1.RecordAccessResponse{}, nil
}
