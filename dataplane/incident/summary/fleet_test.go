package summary

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// randomFleet returns cells with arbitrary estimates of their slots, and the slots of the workers.
func randomFleet(random *rand.Rand) (cells []*pb.GetSituationResponse, slots int64) {
	for range 2 + random.IntN(4) {
		pinned := 4 * random.Int64N(3)
		slots += pinned
		cells = append(cells, &pb.GetSituationResponse{
			Health: &pb.Health{}, SharedSlots: map[string]int64{},
			Cell: &pb.CellOverview{State: Kept, SlotsConnected: pinned},
		})
	}

	for worker := range 1 + random.IntN(4) {
		size := 2 + random.Int64N(8)
		slots += size
		for _, i := range random.Perm(len(cells))[random.IntN(len(cells)):] {
			cells[i].SharedSlots[fmt.Sprint(worker)] = size
			cells[i].Cell.SlotsConnected += size
			cells[i].Cell.WorkersShared++
		}
	}

	for _, c := range cells {
		c.Cell.Slots = random.Int64N(1 + c.Cell.SlotsConnected)
		c.Cell.UsedBatch = random.Int64N(12)
		c.Cell.UsedInteractive = random.Int64N(12)
	}
	return cells, slots
}

func TestTheCellsAddUpToTheConnectedWorkers(t *testing.T) {
	for seed := range uint64(2000) {
		cells, want := randomFleet(rand.New(rand.NewPCG(seed, 0)))
		o := Overview(time.Now(), cells, nil)

		var used, slots int64
		for _, c := range o.Cells {
			used += problem.UsedSlots(c)
			slots += c.Slots
			if min(c.UsedBatch, c.UsedInteractive) < 0 || problem.UsedSlots(c) > c.Slots ||
				c.Slots > c.SlotsConnected {
				t.Fatalf("seed %d: a part exceeds its whole: %v", seed, c)
			}
		}

		use := fmt.Sprintf(" %d of %d slots", used, want)
		if slots != want || !strings.Contains(o.Verdict.Headline, use) {
			t.Fatalf("seed %d: got %d slots and %q, want %d", seed, slots, o.Verdict.Headline, want)
		}
	}
}

func TestNoCellCountsAWorkerThatAnotherHasFoundSilent(t *testing.T) {
	for _, alive := range []int64{0, 1} {
		cell := func(name string, sessions ...string) *pb.GetSituationResponse {
			n := int64(len(sessions))
			c := &pb.GetSituationResponse{SharedSlots: map[string]int64{}, Cell: &pb.CellOverview{
				Cell: name, Workers: n, WorkersShared: n, Slots: 4 * n, SlotsConnected: 8 * n,
			}}
			for _, session := range sessions {
				c.SharedSlots[session] = 8
			}
			return c
		}
		living := []string{"alive"}[:alive]
		cells := []*pb.GetSituationResponse{cell("a", living...), cell("b", append(living, "dead")...)}
		cells[0].SilentSessions = []string{"dead"}

		fitToWorkers(cells)
		a, b := cells[0].Cell, cells[1].Cell
		if b.Workers != alive || b.SlotsConnected != 8*alive || a.Slots+b.Slots != 8*alive {
			t.Errorf("with %d living workers, got %v and %v", alive, a, b)
		}
	}
}
