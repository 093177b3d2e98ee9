package summary

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// withKinds puts each worker of the cells into a random one of n kinds. Cells may disagree about a
// shared worker, as they do just after it has changed its operations.
func withKinds(random *rand.Rand, cells []*pb.GetSituationResponse, n int) {
	for _, c := range cells {
		add := func() *pb.WorkerKind {
			id := fmt.Sprint(random.IntN(n))
			for _, k := range c.WorkerKinds {
				if k.Id == id {
					return k
				}
			}
			k := &pb.WorkerKind{
				Id: id, Operations: []string{id}, OperationsTotal: 1,
				Used: random.Int64N(8), Held: random.Int64N(8), Waiting: random.Int64N(8),
			}
			c.WorkerKinds = append(c.WorkerKinds, k)
			return k
		}

		if slots := unsharedSlots(c); slots > 0 {
			add().Slots += slots
		}
		for _, session := range []string{"0", "1", "2", "3"} {
			if c.SharedSlots[session] > 0 {
				k := add()
				k.SharedSessions = append(k.SharedSessions, session)
			}
		}
	}
}

func TestTheKindsAddUpToTheConnectedWorkers(t *testing.T) {
	listed := 0
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		cells, want := randomFleet(random)
		withKinds(random, cells, 1+int(seed%4))

		o := Overview(time.Now(), cells, nil)
		kinds := o.Workers.Kinds
		if len(kinds) == 0 {
			continue
		}

		listed++
		var used, slots int64
		for _, k := range kinds {
			used += k.Used
			slots += k.Slots
			if k.Held < 0 || k.Used+k.Held > k.Slots {
				t.Fatalf("seed %d: a slot counts twice in %v", seed, k)
			}
		}
		if slots != want || len(kinds) == 1 {
			t.Fatalf("seed %d: got %d slots in %v, want %d in several kinds", seed, slots, kinds, want)
		}

		use := fmt.Sprintf(" %d of %d slots", used, slots)
		if o.Workers.Used != used || !strings.Contains(o.Verdict.Headline, use) {
			t.Fatalf("seed %d: the kinds use%s, but the total is %q", seed, use, o.Verdict.Headline)
		}
	}
	if listed < 200 {
		t.Errorf("only %d fleets have a list of kinds", listed)
	}
}

// cellOfKinds returns a cell that has n kinds of its own workers, with 4 slots each.
func cellOfKinds(n int64) *pb.GetSituationResponse {
	c := &pb.GetSituationResponse{Cell: &pb.CellOverview{State: Kept, Workers: n, SlotsConnected: 4 * n}}
	for i := range n {
		name := fmt.Sprintf("op%02d", i)
		c.WorkerKinds = append(c.WorkerKinds, &pb.WorkerKind{
			Id: name, Operations: []string{name}, OperationsTotal: 1, Slots: 4, Held: 1, Waiting: i,
		})
	}
	return c
}

func TestTheKindsWithTheLargestBacklogsAreListed(t *testing.T) {
	w := Overview(time.Now(), []*pb.GetSituationResponse{cellOfKinds(20), cellOfKinds(20)}, nil).Workers
	if len(w.Kinds) != kindsMax || w.KindsOmitted != 20-kindsMax {
		t.Fatalf("got %v", w)
	}
	if k := w.Kinds[0]; k.Name != "op12" || k.Slots != 8 || k.Held != 2 || k.Waiting != 24 {
		t.Errorf("the first row is %v", k)
	}
}

func TestKindsAreListedOnlyIfEveryCellWithWorkersHasThem(t *testing.T) {
	for name, c := range map[string]struct {
		other *pb.CellOverview
		rows  int
	}{
		"no survey yet": {&pb.CellOverview{State: Kept, Workers: 1, SlotsConnected: 4}, 0},
		"no workers":    {&pb.CellOverview{State: Kept}, 2},
		"no answer":     {&pb.CellOverview{State: Unknown}, 2},
	} {
		cells := []*pb.GetSituationResponse{cellOfKinds(2), {Cell: c.other}}
		if got := Overview(time.Now(), cells, nil).Workers.Kinds; len(got) != c.rows {
			t.Errorf("beside a cell with %s: got %v", name, got)
		}
	}
}

func TestKindNamesAreShort(t *testing.T) {
	long := strings.Repeat("x", 128)
	for want, c := range map[string]struct {
		operations []string
		total      int64
	}{
		"mail.*":                     {[]string{"mail.*"}, 1},
		"a, b, c and 1,997 others":   {[]string{"a", "b", "c"}, 2000},
		"a and 1 other":              {[]string{"a", long}, 2},
		long[:31] + "… and 2 others": {slices.Repeat([]string{long}, 3), 3},
	} {
		if got := kindName(&pb.WorkerKind{Operations: c.operations, OperationsTotal: c.total}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
