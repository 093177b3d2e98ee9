package controlserver

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

func TestOrganizationLifecycle(t *testing.T) {
	r := start(t)
	a, err := r.groups.CreateOrganization(t.Context(), &fairleadv1.CreateOrganizationRequest{
		Id: "group", DisplayName: "The group", ReservationBatch: 3600.5, Limit: 9000,
	})
	if err != nil {
		t.Fatal(err)
	}
	want := &fairleadv1.Organization{
		Kind: "organization",
		Id:   "group", DisplayName: "The group", Weight: 1, ReservationBatch: 3600.5, Limit: 9000,
		CreateTime: wire.Time(r.instant()), UpdateTime: wire.Time(r.instant()),
	}
	if !proto.Equal(a.GetOrganization(), want) {
		t.Errorf("created %v", a)
	}
	policy := tenancy.OrganizationPolicy{
		Organization: "group", Weight: 1000, Reservation: [2]cell.Rate{0, 3_600_500_000},
		Limit: 9_000_000_000, Epoch: 1,
	}
	if got := r.sent.organizations["group"]; got != policy {
		t.Errorf("the cell received %+v", got)
	}
	r.clock.move(time.Minute)
	u, err := r.groups.UpdateOrganization(t.Context(), &fairleadv1.UpdateOrganizationRequest{
		Id: "group", Weight: new(2.5), ReservationInteractive: new(1.0), ReservationBatch: new(0.0),
	})
	want.Weight = 2.5
	want.ReservationInteractive = 1
	want.ReservationBatch = 0
	want.UpdateTime = wire.Time(r.instant())
	if err != nil || !proto.Equal(u.GetOrganization(), want) {
		t.Errorf("updated %v, %v", u, err)
	}
	if got := r.sent.organizations["group"]; got.Epoch != 2 || got.Weight != 2500 {
		t.Errorf("the cell received %+v", got)
	}
	g, err := r.groups.GetOrganization(t.Context(), &fairleadv1.GetOrganizationRequest{Id: "group"})
	if err != nil || !proto.Equal(g.GetOrganization(), want) {
		t.Errorf("got %v, %v", g, err)
	}
	for i := range 3 {
		_, err := r.groups.CreateOrganization(t.Context(),
			&fairleadv1.CreateOrganizationRequest{
				Id: fmt.Sprint("o", i), Weight: new(0.0),
			})
		if err != nil {
			t.Fatal(err)
		}
	}
	var ids []string
	token := ""
	for {
		l, err := r.groups.ListOrganizations(t.Context(),
			&fairleadv1.ListOrganizationsRequest{PageSize: 3, PageToken: token})
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range l.GetOrganizations() {
			ids = append(ids, o.GetId())
		}
		token = l.GetNextPageToken()
		if token == "" {
			break
		}
	}
	if got := strings.Join(ids, " "); got != "group o0 o1 o2" {
		t.Error(got)
	}
}

// Every setting reaches the tenant's cell, is returned unchanged, and can be cleared.
func TestTenantSettings(t *testing.T) {
	r := start(t)
	_, err := r.groups.CreateOrganization(t.Context(),
		&fairleadv1.CreateOrganizationRequest{Id: "group"})
	if err != nil {
		t.Fatal(err)
	}
	asked := &fairleadv1.CreateTenantRequest{
		Id: "alder", Organization: "group", Weight: new(3.0), ReservationInteractive: 0.000001,
		ReservationBatch: 3600, Limit: 5400.25,
		Credit: &fairleadv1.Credit{Max: 180_000, Refill: 100, Extra: 600}, RunningMax: 8,
		Starts: &fairleadv1.StartRate{Jobs: 2, Per: durationpb.New(2 * time.Minute)},
	}
	a, err := r.tenants.CreateTenant(t.Context(), asked)
	if err != nil {
		t.Fatal(err)
	}
	want := &fairleadv1.Tenant{
		Kind: "tenant",
		Id:   "alder", Organization: "group", Weight: 3, ReservationInteractive: 0.000001,
		ReservationBatch: 3600, Limit: 5400.25,
		Credit: asked.GetCredit(), RunningMax: 8, Starts: asked.GetStarts(),
		CreateTime: wire.Time(r.instant()), UpdateTime: wire.Time(r.instant()),
		Cell: "cell-1", Epoch: 2,
	}
	if !proto.Equal(a.GetTenant(), want) {
		t.Errorf("created %v", a.GetTenant())
	}
	policy := tenancy.TenantPolicy{
		Tenant: "alder", Organization: "group", Weight: 3000,
		Reservation: [2]cell.Rate{1, 3_600_000_000}, Limit: 5_400_250_000,
		Credit:     tenancy.Credit{Max: 180_000_000_000, Refill: 100_000_000, Extra: 600_000_000},
		RunningMax: 8, Starts: tenancy.StartRate{Jobs: 2, Per: 2 * time.Minute}, Epoch: 2,
	}
	if got, _ := r.sent.policy("alder"); got != policy {
		t.Errorf("the cell received %+v", got)
	}
	r.create(t, "loner")
	l, err := r.tenants.ListTenants(t.Context(), &fairleadv1.ListTenantsRequest{
		Organization: "group",
	})
	if err != nil || len(l.GetTenants()) != 1 || l.GetTenants()[0].GetId() != "alder" {
		t.Errorf("listed %v, %v", l, err)
	}
	u, err := r.tenants.UpdateTenant(t.Context(), &fairleadv1.UpdateTenantRequest{
		Id: "alder", Organization: new(""), ReservationInteractive: new(0.0),
		ReservationBatch: new(0.0), Limit: new(0.0),
		Credit: &fairleadv1.Credit{}, RunningMax: new(int64(0)), Starts: &fairleadv1.StartRate{},
	})
	bare := &fairleadv1.Tenant{
		Kind: "tenant", Id: "alder", Weight: 3, CreateTime: want.GetCreateTime(),
		UpdateTime: want.GetUpdateTime(), Cell: "cell-1", Epoch: 2,
	}
	if err != nil || !proto.Equal(u.GetTenant(), bare) {
		t.Errorf("updated %v, %v", u, err)
	}
}

// An invalid setting is rejected with its field and limit, and reaches neither the log nor a cell.
func TestInvalidSettingsAreRejected(t *testing.T) {
	r := start(t)
	group := &fairleadv1.CreateOrganizationRequest{Id: "group", ReservationBatch: 100, Limit: 200}
	if _, err := r.groups.CreateOrganization(t.Context(), group); err != nil {
		t.Fatal(err)
	}
	create := func(q *fairleadv1.CreateTenantRequest) error {
		_, err := r.tenants.CreateTenant(t.Context(), q)
		return err
	}
	update := func(q *fairleadv1.UpdateOrganizationRequest) error {
		_, err := r.groups.UpdateOrganization(t.Context(), q)
		return err
	}
	if err := create(&fairleadv1.CreateTenantRequest{
		Id: "member", Organization: "group", ReservationBatch: 60,
	}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		err   error
		code  connect.Code
		field string
		words string
	}{
		"no number": {
			create(&fairleadv1.CreateTenantRequest{Id: "x", Limit: -1}),
			connect.CodeInvalidArgument, "limit", "0 to 1000000",
		},
		"too fine": {
			create(&fairleadv1.CreateTenantRequest{Id: "x", ReservationInteractive: 1e-9}),
			connect.CodeInvalidArgument, "reservation_interactive", "0.000001",
		},
		"credit": {
			create(&fairleadv1.CreateTenantRequest{Id: "x", Credit: &fairleadv1.Credit{Max: 1e10}}),
			connect.CodeInvalidArgument, "credit.max", "1000000000",
		},
		"starts": {
			create(&fairleadv1.CreateTenantRequest{
				Id: "x", Starts: &fairleadv1.StartRate{
					Jobs: 1, Per: &durationpb.Duration{Nanos: -1, Seconds: 1},
				},
			}), connect.CodeInvalidArgument, "starts.per", "duration",
		},
		"above group": {
			create(&fairleadv1.CreateTenantRequest{
				Id: "x", Organization: "group", ReservationBatch: 41,
			}), connect.CodeInvalidArgument, "reservation_batch", "reserve 60 of its 100",
		},
		"limit of group": {
			create(&fairleadv1.CreateTenantRequest{
				Id: "x", Organization: "group", ReservationInteractive: 140,
			}), connect.CodeInvalidArgument, "organization", "200",
		},
		"no group": {
			create(&fairleadv1.CreateTenantRequest{Id: "x", Organization: "none"}),
			connect.CodeNotFound, "organization", "none",
		},
		"group lowered": {
			update(&fairleadv1.UpdateOrganizationRequest{Id: "group", ReservationBatch: new(59.0)}),
			connect.CodeInvalidArgument, "reservation_batch", "60",
		},
		"group's limit": {
			update(&fairleadv1.UpdateOrganizationRequest{Id: "group", Limit: new(-2.0)}),
			connect.CodeInvalidArgument, "limit", "-2",
		},
		"group missing": {
			update(&fairleadv1.UpdateOrganizationRequest{Id: "none", Limit: new(2.0)}),
			connect.CodeNotFound, "organization", "none",
		},
		"group twice": {
			second(r.groups.CreateOrganization(t.Context(),
				&fairleadv1.CreateOrganizationRequest{Id: "group"})), connect.CodeAlreadyExists,
			"id", "exists",
		},
		"group's weight": {
			second(r.groups.CreateOrganization(t.Context(),
				&fairleadv1.CreateOrganizationRequest{Id: "g", Weight: new(-1.0)})),
			connect.CodeInvalidArgument, "weight", "-1",
		},
		"get none": {
			second(r.groups.GetOrganization(t.Context(),
				&fairleadv1.GetOrganizationRequest{Id: "none"})), connect.CodeNotFound,
			"organization", "none",
		},
		"page size": {
			second(r.groups.ListOrganizations(t.Context(),
				&fairleadv1.ListOrganizationsRequest{PageSize: -1})), connect.CodeInvalidArgument,
			"page_size", "-1",
		},
		"page token": {
			second(r.groups.ListOrganizations(t.Context(),
				&fairleadv1.ListOrganizationsRequest{PageToken: "!"})), connect.CodeInvalidArgument,
			"page_token", "token",
		},
		"members of none": {
			second(r.tenants.ListTenants(t.Context(),
				&fairleadv1.ListTenantsRequest{Organization: "none"})), connect.CodeNotFound,
			"organization", "none",
		},
	} {
		got := rejection.From(c.err)
		if connect.CodeOf(c.err) != c.code || got.GetField() != c.field ||
			!strings.Contains(got.GetMessage(), c.words) {
			t.Errorf("%s: %v, %v", name, c.err, got)
		}
	}
	if _, ok := r.sent.policy("x"); ok {
		t.Error("the change reached a cell")
	}
}

func TestExplainTenant(t *testing.T) {
	r := start(t)
	_, err := r.groups.CreateOrganization(t.Context(),
		&fairleadv1.CreateOrganizationRequest{Id: "group"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.tenants.CreateTenant(t.Context(),
		&fairleadv1.CreateTenantRequest{Id: "acme", Organization: "group"})
	if err != nil {
		t.Fatal(err)
	}
	x, err := r.tenants.ExplainTenant(t.Context(), &fairleadv1.ExplainTenantRequest{Id: "acme"})
	if err != nil || x.GetCell() != "cell-of-acme" || x.GetRunning() != 7 ||
		x.GetTenant().GetId() != "acme" || x.GetOrganization().GetId() != "group" {
		t.Errorf("%v, %v", x, err)
	}
	_, err = r.tenants.ExplainTenant(t.Context(),
		&fairleadv1.ExplainTenantRequest{Id: "none"})
	if connect.CodeOf(err) != connect.CodeNotFound {
		t.Error(err)
	}
	r.sent.set(errors.New("no leader"))
	_, err = r.tenants.ExplainTenant(t.Context(), &fairleadv1.ExplainTenantRequest{Id: "acme"})
	if got := rejection.From(err); connect.CodeOf(err) != connect.CodeUnavailable ||
		got.GetReason() != "NO_LEADER" {
		t.Errorf("%v, %v", err, got)
	}
}

// Changes that accumulate while a cell is unreachable are sent in an order that the cell accepts.
func TestAccumulatedChangesReachTheCell(t *testing.T) {
	org := func(id string, batch, limit cell.Rate) tenancy.OrganizationPolicy {
		return tenancy.OrganizationPolicy{
			Organization: cell.OrganizationID(id), Weight: 1000,
			Reservation: [2]cell.Rate{0, batch}, Limit: limit,
		}
	}
	tenant := func(id, parent string, batch cell.Rate) tenancy.TenantPolicy {
		return tenancy.TenantPolicy{
			Tenant: cell.TenantID(id), Organization: cell.OrganizationID(parent), Weight: 1000,
			Reservation: [2]cell.Rate{0, batch},
		}
	}
	for name, c := range map[string]struct {
		organizations []tenancy.OrganizationPolicy
		tenants       []tenancy.TenantPolicy
	}{
		"raised": {[]tenancy.OrganizationPolicy{org("o", 200, 0)}, nil},
		"raised inside": {
			[]tenancy.OrganizationPolicy{org("o", 200, 0), org("p", 40, 0)},
			[]tenancy.TenantPolicy{tenant("a", "o", 140)},
		},
		"lowered": {
			[]tenancy.OrganizationPolicy{org("o", 50, 60)},
			[]tenancy.TenantPolicy{tenant("a", "o", 20), tenant("b", "o", 30)},
		},
		"traded":        {nil, []tenancy.TenantPolicy{tenant("a", "o", 60), tenant("b", "o", 40)}},
		"places traded": {nil, []tenancy.TenantPolicy{tenant("a", "p", 40), tenant("c", "o", 40)}},
		"two lowered": {
			[]tenancy.OrganizationPolicy{org("o", 60, 0), org("p", 0, 0)},
			[]tenancy.TenantPolicy{tenant("a", "p", 40)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, received := newDirectServer(t)
				err := s.ApplyPolicy(t.Context(), objectsOf([]tenancy.OrganizationPolicy{
					org("o", 100, 101), org("p", 40, 0),
				}, []tenancy.TenantPolicy{
					tenant("a", "o", 40), tenant("b", "o", 60), tenant("c", "p", 40),
				}))
				if err != nil {
					t.Fatal(err)
				}
				received.set(errors.New("no leader"))
				commit := func(c command.Command) { // like a change whose cell is unreachable
					r, err := s.propose(t.Context(), c)
					if err != nil {
						t.Fatal(err)
					}
					s.leadership.Load().link("cell-1").add(policyRef{
						organization: r.Organization.ID(), tenant: r.Tenant.ID(),
					})
				}
				commitAll := func(organizations ...tenancy.OrganizationPolicy) {
					for _, o := range organizations {
						commit(command.UpdateOrganization{
							Organization: o.Organization,
							Reservation:  [2]*cell.Rate{nil, &o.Reservation[1]}, Limit: &o.Limit,
							Time: 1,
						})
					}
				}
				commitAll(org("o", 0, 0), org("p", 0, 0))
				for _, p := range c.tenants {
					commit(command.UpdateTenant{
						Tenant: p.Tenant, Organization: &p.Organization, Time: 1,
						Set: 1 << tenancy.SettingReservationBatch,
						Values: tenancy.TenantPolicy{
							Reservation: [2]cell.Rate{0, p.Reservation[1]},
						},
					})
				}
				if len(c.organizations) == 0 {
					commitAll(org("o", 100, 101), org("p", 40, 0))
				}
				commitAll(c.organizations...)
				received.set(nil)
				if err := s.leadership.Load().link("cell-1").flush(t.Context()); err != nil {
					t.Fatal(err)
				}
				for o := range s.machine.View().Organizations("") {
					if received.organizations[o.ID()] != o.Policy {
						t.Errorf("the cell has %+v, control %+v",
							received.organizations[o.ID()], o.Policy)
					}
				}
				for row := range s.machine.View().Tenants("") {
					if received.policies[row.ID()] != row.Policy {
						t.Errorf("the cell has %+v, control %+v",
							received.policies[row.ID()], row.Policy)
					}
				}
			})
		})
	}
}

// A policy that a cell rejects is reported as saved, with the cell's reason.
func TestCellRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, received := newDirectServer(t)
		received.set(&cell.FieldError{
			Field: "reservation_batch", Problem: "is too much for this cell", Remedy: "use another",
		})
		_, err := s.Tenants().CreateTenant(t.Context(), request("acme", 1))
		got := rejection.From(err)
		if connect.CodeOf(err) != connect.CodeUnavailable || got.GetReason() != "CELL_BEHIND" ||
			!strings.Contains(got.GetMessage(), "too much for this cell") {
			t.Errorf("%v, %v", err, got)
		}
		if _, ok := s.machine.View().Tenant("acme"); !ok {
			t.Error("not saved")
		}
	})
}

// Applying a policy file again changes nothing. A changed file applies in any order, unless its
// reservations do not fit.
func TestPolicyFile(t *testing.T) {
	r := start(t)
	groups := []tenancy.OrganizationPolicy{
		{Organization: "acme", Weight: 2000, Reservation: [2]cell.Rate{0, 100}, Limit: 500},
		{Organization: "free", Weight: 1000},
	}
	tenants := []tenancy.TenantPolicy{
		{Tenant: "alder", Organization: "acme", Weight: 3000, Reservation: [2]cell.Rate{0, 60}},
		{
			Tenant: "birch", Organization: "acme", Weight: 1000, Reservation: [2]cell.Rate{0, 40},
			RunningMax: 4,
		},
		{Tenant: "cedar", Weight: 1000, Reservation: [2]cell.Rate{0, 10}},
	}
	apply := func() uint64 {
		t.Helper()
		before := r.machine.View().Index()
		if err := r.ApplyPolicy(t.Context(), objectsOf(groups, tenants)); err != nil {
			t.Fatal(err)
		}
		for _, p := range tenants {
			p.Epoch = 2 // its placement was the second change
			if row, _ := r.machine.View().Tenant(p.Tenant); row.Policy != p ||
				r.sent.policies[p.Tenant] != p {
				t.Errorf("%+v becomes %+v, and %+v in the cell",
					p, row.Policy, r.sent.policies[p.Tenant])
			}
		}
		for _, p := range groups {
			row, _ := r.machine.View().Organization(p.Organization)
			p.Epoch = row.Policy.Epoch
			if row.Policy != p || r.sent.organizations[p.Organization] != p {
				t.Errorf("%+v becomes %+v, and %+v in the cell",
					p, row.Policy, r.sent.organizations[p.Organization])
			}
		}
		return r.machine.View().Index() - before
	}
	apply()
	if n := apply(); n != 0 {
		t.Errorf("%d commands for nothing", n)
	}
	groups[0].Reservation[1], tenants[0].Reservation[1], tenants[1].Reservation[1] = 80, 30, 50
	apply()
	r.cfg.Capacity = [2]cell.Rate{0, 90}
	// the second fits once the last is lowered
	tenants[0].Reservation[1], tenants[2].Reservation[1], groups[0].Reservation[1] = 20, 20, 70
	apply()
	tenants[0].Weight = 1
	if n := apply(); n != 1 {
		t.Errorf("%d commands for one change", n)
	}
	_, err := r.tenants.UpdateTenant(t.Context(),
		&fairleadv1.UpdateTenantRequest{Id: "cedar", ReservationBatch: new(0.000021)})
	if err == nil {
		t.Error("above the capacity")
	}
	tenants[2].Reservation[1] = 21
	if err := r.ApplyPolicy(t.Context(), objectsOf(groups, tenants)); err == nil ||
		!strings.Contains(err.Error(), "reservation_batch brings") {
		t.Error(err)
	}
	r.sent.set(errors.New("no leader"))
	tenants[2].Reservation[1], tenants[0].Weight = 20, 2
	err = r.ApplyPolicy(t.Context(), objectsOf(groups, tenants))
	if !errors.Is(err, errCellBehind) {
		t.Error(err)
	}
}

func objectsOf(
	parents []tenancy.OrganizationPolicy, tenants []tenancy.TenantPolicy,
) []policy.Object {
	var all []policy.Object
	for _, o := range parents {
		f, id := tenancy.OrganizationSettings.Format(o.Values()), string(o.Organization)
		all = append(all, policy.Object{Kind: policy.KindOrganization, ID: id, Fields: f})
	}
	for _, p := range tenants {
		f := tenancy.AllSettings.Format(p)
		f[policy.FieldOrganization] = string(p.Organization)
		all = append(all, policy.Object{Kind: policy.KindTenant, ID: string(p.Tenant), Fields: f})
	}
	return all
}
