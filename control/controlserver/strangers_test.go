package controlserver

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// withDedicatedCell creates the dedicated cell "own", and four tenants in the pool. whale and calf
// belong to the organization pod.
func (c *cluster) withDedicatedCell(labels map[string]string) {
	c.t.Helper()
	c.openCell("pool", 100, nil)
	_, err := c.Organizations().CreateOrganization(c.ctx, &pb.CreateOrganizationRequest{Id: "pod"})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, req := range []*pb.CreateTenantRequest{
		{Id: "whale", Organization: "pod"}, {Id: "calf", Organization: "pod"}, {Id: "ash"}, {Id: "elm"},
	} {
		if _, err := c.Tenants().CreateTenant(c.ctx, req); err != nil {
			c.t.Fatal(err)
		}
	}

	_, err = c.CellService().CreateCell(c.ctx, &pb.CreateCellRequest{
		Name: "own", Replicas: 1, Kind: pb.CellKind_CELL_KIND_DEDICATED, Labels: labels,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.register(command.RoleCell, "own-a", "own")
	c.advance(5 * time.Second)
}

func (c *cluster) pinTo(tenant, target string) {
	c.t.Helper()
	req := &pb.UpdateTenantRequest{Id: tenant, Placement: &pb.PlacementRules{Cell: target}}
	if _, err := c.Tenants().UpdateTenant(c.ctx, req); err != nil {
		c.t.Fatal(err)
	}
}

// strangers returns the tenants that the placement check warns of, in its full and its cheap form.
func (c *cluster) strangers() (tenants []string) {
	c.t.Helper()
	for _, rulesOnly := range []bool{false, true} {
		check, err := c.Placement().CheckPlacement(c.ctx, &pb.CheckPlacementRequest{RulesOnly: rulesOnly})
		if err != nil {
			c.t.Fatal(err)
		}
		_, warnings := problem.SplitFindings(check.GetFindings())
		for _, f := range warnings {
			tenants = append(tenants, f.GetTenant())
		}
	}
	return tenants
}

func TestStrangersAreWarnedOfButNotRejected(t *testing.T) {
	forWhale, forPod := map[string]string{"tenant": "whale"}, map[string]string{"organization": "pod"}
	for name, tc := range map[string]struct {
		labels  map[string]string
		claimer string // moves in first
		pinned  string
		mover   string
		owner   string // whom the warning names; empty for no warning
	}{
		"a spare":                        {mover: "ash"},
		"a claimed spare":                {claimer: "whale", mover: "ash", owner: "whale"},
		"the claimer's organization":     {claimer: "whale", mover: "calf"},
		"two without an organization":    {claimer: "elm", mover: "ash", owner: "elm"},
		"a labeled cell":                 {labels: forWhale, mover: "ash", owner: "whale"},
		"its owner":                      {labels: forWhale, mover: "whale"},
		"its owner's organization":       {labels: forWhale, mover: "calf"},
		"pinned there":                   {labels: forWhale, pinned: "ash", mover: "ash"},
		"an organization's cell":         {labels: forPod, mover: "ash", owner: "the organization pod"},
		"a member of that organization":  {labels: forPod, mover: "calf"},
		"labels that do not name owners": {labels: map[string]string{"pool": "whale"}, mover: "ash"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.withDedicatedCell(tc.labels)
				if tc.claimer != "" {
					c.startMove(tc.claimer, "own")
				}
				if tc.pinned != "" {
					c.pinTo(tc.pinned, "own")
				}

				plan, err := c.Migrations().PlanMigration(c.ctx,
					&pb.PlanMigrationRequest{Tenant: tc.mover, Target: "own"})
				if err != nil {
					t.Fatal(err)
				}
				started := c.startMove(tc.mover, "own")

				for _, gates := range [][]*pb.Gate{plan.GetGates(), started.GetGates()} {
					warned := slices.ContainsFunc(gates, func(g *pb.Gate) bool {
						return g.GetName() == problem.Stranger &&
							g.GetVerdict() == pb.GateVerdict_GATE_VERDICT_WARN &&
							strings.HasPrefix(g.GetEvidence(), "own is dedicated to "+tc.owner)
					})
					if warned != (tc.owner != "") {
						t.Errorf("got the gates %v, want a warning of the owner %q", gates, tc.owner)
					}
				}

				var want []string
				if tc.owner != "" {
					want = []string{tc.mover, tc.mover}
				}
				if got := c.strangers(); !slices.Equal(got, want) {
					t.Errorf("the check warns of %q, want %q", got, want)
				}
			})
		})
	}
}

func TestTheWarningOfAStrangerEnds(t *testing.T) {
	for name, end := range map[string]func(*cluster, *Moves, string){
		"pinned": func(c *cluster, _ *Moves, _ string) { c.pinTo("ash", "own") },
		"reversed": func(c *cluster, moves *Moves, id string) {
			c.drive(moves, id, migrate.Event{Kind: migrate.EventReverse})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				c.withDedicatedCell(map[string]string{"tenant": "whale"})
				moves := &Moves{server: c.Server, leadership: c.leadership.Load()}
				id := c.startMove("ash", "own").GetId()
				c.drive(moves, id, eventsUntilRamping()...)
				for _, class := range migrate.DefaultOrder() {
					observed := migrate.Event{Kind: migrate.EventObserved, Class: class}
					c.drive(moves, id, append(switchEvents(class), observed)...)
				}
				c.drive(moves, id, migrate.Event{Kind: migrate.EventPass})
				if len(c.strangers()) == 0 {
					t.Fatal("there is no warning during the rollback window")
				}

				end(c, moves, id)
				if got := c.strangers(); len(got) > 0 {
					t.Errorf("the check still warns of %q", got)
				}
			})
		})
	}
}
