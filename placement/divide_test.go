package placement_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

// evenCells returns cells of 100 slots that each have the same number of equal tenants.
func evenCells(cells, tenantsEach int, demand cell.Rate) *clusterSpec {
	spec := &clusterSpec{
		cfg:   placement.DefaultConfig(),
		cells: pooled(cells, placement.Load{Compute: 100 * cell.Unit}),
	}
	for i := range cells * tenantsEach {
		spec.tenants = append(spec.tenants, placement.Tenant{
			ID: cell.TenantID(fmt.Sprintf("t%04d", i)), Home: spec.cells[i%cells].ID,
			Rules: placement.Rules{ComputeMin: demand},
		})
	}
	return spec
}

func TestDivideSpreadsALostCell(t *testing.T) {
	for name, tc := range map[string]struct {
		demand   cell.Rate
		overfull bool
	}{
		"idle":        {0, false},
		"half full":   {cell.Unit * 52 / 100, false},
		"a tight fit": {cell.Unit * 66 / 100, false},
		"too full":    {cell.Unit * 80 / 100, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := evenCells(4, 100, tc.demand).snapshot()
			before := s.Loads()

			shares, found, err := s.Divide("cell-000", []cell.ID{"cell-001", "cell-003"})
			if err != nil || len(found) > 0 != tc.overfull {
				t.Fatalf("got the error %v, and the findings:\n%s", err, findings(found))
			}

			if n := len(shares[0].Tenants) + len(shares[1].Tenants); n != 100 {
				t.Errorf("the targets take %d tenants, want all 100", n)
			}
			for _, share := range shares {
				if len(share.Tenants) < 30 || share.Used > 1 != tc.overfull {
					t.Errorf("%s takes %d tenants, and is %.2f full",
						share.Cell, len(share.Tenants), share.Used)
				}
			}
			if !reflect.DeepEqual(s.Loads(), before) {
				t.Error("the snapshot has changed")
			}
		})
	}
}

// If Check approves the loss of a cell, the division among all the others causes no problem.
func TestDivideKeepsWhatCheckApproved(t *testing.T) {
	approved := 0
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 11))
		spec := evenCells(3, 3, 0)
		for i := range spec.tenants {
			spec.tenants[i].Rules.ComputeMin = cell.Rate(10+random.IntN(23)) * cell.Unit
		}
		spec.tenants[0].Rules.Apart = "group"
		spec.tenants[1].Rules.Apart = pick(random, "", "group")
		ofLoss := func(f placement.Finding) bool { return f.Lost == "cell-000" }
		if slices.ContainsFunc(spec.snapshot().Check(), ofLoss) {
			continue
		}
		approved++

		shares, found, err := spec.snapshot().Divide("cell-000", []cell.ID{"cell-001", "cell-002"})
		if err != nil || len(found) > 0 {
			t.Fatalf("seed %d: got the error %v, and the findings:\n%s", seed, err, findings(found))
		}

		spec.cells = spec.cells[1:]
		for i, tenant := range spec.tenants {
			if tenant.Home == "cell-000" {
				spec.tenants[i].Home = targetIn(shares, tenant.ID)
			}
		}
		for _, f := range spec.snapshot().Check() {
			if f.Lost == "" {
				t.Fatalf("seed %d: after the division: %+v", seed, f)
			}
		}
	}

	if approved < 100 {
		t.Errorf("%d losses were approved, want at least 100", approved)
	}
}

func targetIn(shares []placement.Share, tenant cell.TenantID) cell.ID {
	for _, share := range shares {
		if slices.Contains(share.Tenants, tenant) {
			return share.Cell
		}
	}
	return ""
}

func TestDivideFollowsRules(t *testing.T) {
	const lost = "cell-000"
	region := func(name string) []placement.Label { return []placement.Label{{Key: "region", Value: name}} }
	spec := evenCells(5, 0, 0)
	spec.cells[0].Phase = placement.PhaseAbandoned
	spec.cells[2].Labels = region("eu")
	spec.cells[3].Kind = placement.KindDedicated
	spec.cells[3].Labels = []placement.Label{{Key: placement.LabelTenant, Value: "whale"}}
	spec.cells[4].Labels = region("us")
	spec.tenants = []placement.Tenant{
		{ID: "huge", Home: lost, Rules: placement.Rules{Require: region("eu"), ComputeMin: 200 * cell.Unit}},
		{ID: "pinned", Home: lost, Rules: placement.Rules{Require: region("eu"), Cell: lost}},
		{ID: "excluded", Home: lost, Rules: placement.Rules{Require: region("us")}},
		{ID: "whale", Home: lost},
		{ID: "arriving", Home: "cell-001"},
	}
	spec.moves = []placement.Move{{Tenant: "arriving", Source: "cell-001", Target: lost}}

	shares, found, err := spec.snapshot().Divide(lost, []cell.ID{"cell-001", "cell-002", "cell-003"})
	if err != nil || len(found) != 2 || found[0].Tenant != "huge" || found[1].Tenant != "excluded" {
		t.Fatalf("got the error %v, and the findings:\n%s", err, findings(found))
	}
	for tenant, want := range map[cell.TenantID]cell.ID{
		"huge": "cell-002", "pinned": "cell-002", "excluded": "", "whale": "cell-003",
		"arriving": "cell-001",
	} {
		if got := targetIn(shares, tenant); got != want {
			t.Errorf("%s goes to %q, want %q", tenant, got, want)
		}
	}
}

func TestDivideRejectsBadTargets(t *testing.T) {
	for _, targets := range [][]cell.ID{nil, {"cell-000"}, {"unknown"}, {"cell-001", "cell-001"}} {
		_, _, err := evenCells(2, 1, 0).snapshot().Divide("cell-000", targets)
		if _, ok := errors.AsType[*cell.FieldError](err); !ok {
			t.Errorf("the targets %v give the error %v", targets, err)
		}
	}
}

// A tenant that was moving because of its rules cannot be restored into the cell that it left.
func TestDivideAppliesRulesToAMigratingTenant(t *testing.T) {
	eu := []placement.Label{{Key: "region", Value: "eu"}}
	spec := sharedCluster(3)
	spec.cells[1].Labels, spec.cells[2].Labels = eu, eu
	tenant := spec.populate(1, placement.Tenant{Home: "c0", Rules: placement.Rules{Require: eu}})
	spec.moves = append(spec.moves, placement.Move{Tenant: tenant, Source: "c0", Target: "c1", Since: now})

	shares, found, err := spec.snapshot().Divide("c1", []cell.ID{"c0", "c2"})
	if err != nil || len(found) > 0 || !slices.Contains(shares[1].Tenants, tenant) {
		t.Errorf("got %v, %v, %v; want the tenant in c2", shares, found, err)
	}
}
