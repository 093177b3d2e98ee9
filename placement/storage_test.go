package placement_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

// A tenant has no profile until its first hour has been measured.
func TestEvacuationShowsTheLatestSize(t *testing.T) {
	cells := []placement.Cell{
		{ID: "source", Kind: placement.KindPooled, Phase: placement.PhaseOpen},
		{ID: "target", Kind: placement.KindPooled, Phase: placement.PhaseOpen},
	}
	cells[0].Storage = &placement.Storage{}
	cells[0].Storage.SetJobBytes("acme", 5000)
	tenants := []placement.Tenant{{ID: "acme", Home: "source"}}

	s := placement.NewSnapshot(placement.DefaultConfig(), 1, cells, tenants, nil)
	plan, err := s.Evacuate("source")
	if err != nil {
		t.Fatal(err)
	}
	if got := plan.Decisions[0].Bytes; got != 5000 {
		t.Errorf("the plan copies %d bytes, want 5000", got)
	}
}

func TestEvacuationRespectsStorage(t *testing.T) {
	const backlog = 100 << 20
	withSpace := func(id cell.ID, memory, disk int64) placement.Cell {
		return placement.Cell{
			ID: id, Kind: placement.KindPooled, Phase: placement.PhaseOpen,
			Storage: &placement.Storage{ArrivalMax: placement.Space{Memory: memory, Disk: disk}},
		}
	}
	cells := []placement.Cell{
		withSpace("source", 0, 0),
		withSpace("low-disk", 10*backlog, backlog/2),
		withSpace("low-memory", backlog/2, 10*backlog),
		withSpace("fits-one", 10*backlog, backlog*3/2),
	}
	tenants := []placement.Tenant{{ID: "acme", Home: "source"}, {ID: "globex", Home: "source"}}
	for _, tenant := range tenants {
		cells[0].Storage.SetBacklog(tenant.ID, placement.Space{Memory: backlog, Disk: backlog})
	}

	s := placement.NewSnapshot(placement.DefaultConfig(), 1, cells, tenants, nil)
	plan, err := s.Evacuate("source")
	if err != nil {
		t.Fatal(err)
	}

	var targets []cell.ID
	for _, d := range plan.Decisions {
		targets = append(targets, d.Target)
	}
	if want := []cell.ID{"fits-one", ""}; !slices.Equal(targets, want) {
		t.Fatalf("the targets are %q, want %q", targets, want)
	}
	if got := plan.Decisions[1].String(); !strings.Contains(got, "the tenant's backlog takes") {
		t.Errorf("the decision is %q, want it to name the backlog", got)
	}
}
