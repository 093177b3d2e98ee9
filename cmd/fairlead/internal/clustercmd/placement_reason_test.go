package clustercmd

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestPlacementSaysWhyACellWon(t *testing.T) {
	scored := func(name cell.ID, fit, balance float64) placement.Candidate {
		return placement.Candidate{Cell: name, Score: fit + balance, Parts: []placement.Part{
			{Name: "fit", Value: fit}, {Name: "balance", Value: balance},
		}}
	}
	table := func(target cell.ID, rate float64, cells ...placement.Candidate) string {
		return placement.Decision{
			Tenant: "acme", Reason: placement.ReasonPlace, Target: target, Candidates: cells,
			Demand: placement.DefaultConfig().DemandMin, JobRate: rate,
		}.String()
	}
	a, cordoned := scored("a", 0.5, 0), placement.Candidate{Cell: "c", Rejected: "phase: is cordoned"}
	const moved = "acme: whale\nmigration m, from b to a, made "

	for _, c := range []struct {
		text       string
		recomputed bool
		want       string
	}{
		{table("a", 0, a, cordoned), false, "acme was placed in a, the only cell that could take it."},
		{table("a", 0, a, scored("b", 0.25, 0)), false, "fewer tenants for its size than b"},
		{table("a", 9, a, scored("b", 0.25, 0)), false, "its load suited"},
		{table("a", 0, a, scored("b", 0.25, -1)), false, "keeps the cells more balanced"},
		// Even cells that are almost empty get a penalty, so it does not show that a cell is full.
		{table("a", 1, scored("a", 0, -0.0022), scored("b", 0, -0.0023)), false, "more balanced"},
		{table("a", 0, a, scored("b", 0.5, 0)), false, "tied with b"},
		{table("a", 0, a), true, "If placed now, acme would stay in a"},
		{table("b", 0, scored("b", 1, 0), a), true, "If placed now, acme would go to b"},
		{table("", 0, cordoned), true, "acme is in a, but no cell could take it"},
		{moved + "a its home", false, "acme moved from b to a, because it had outgrown"},
		{moved + "b its home", false, "acme returned to b, because its migration to a was undone."},
		{"opened empty by a restore", false, "acme is in a (opened empty by a restore)."},
	} {
		r := &pb.ExplainPlacementResponse{
			Text: c.text, Assignment: &pb.Assignment{Cell: "a"},
			Decision: &pb.PlacementDecision{Tenant: "acme"},
		}
		if c.recomputed {
			r.Decision.Candidates = []*pb.Candidate{{}}
		}

		if got := readDecision(r).sentence(); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q, for:\n%s", got, c.want, c.text)
		}
	}
}

func TestDemandHasUnits(t *testing.T) {
	load := placement.Load{Compute: 9_819_698, Jobs: 302, Bytes: 1536}
	text := placement.Decision{Demand: load}.String()

	const want = "at its peak, 9.82 slots (or cost units a second), 302 unfinished jobs, 1.5KiB"
	if got := readDecision(&pb.ExplainPlacementResponse{Text: text}).demandText(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSmallDemandIsNotShownAsZero(t *testing.T) {
	if got := withUnit("compute 0.004"); !strings.HasPrefix(got, "under 0.01 slots") {
		t.Errorf("got %q", got)
	}
}
