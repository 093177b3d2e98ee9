package cli

import (
	"slices"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// RankNames lists the shedding priorities in the order of their numbers.
func RankNames() []string { return []string{"critical", "interactive", "batch", "test"} }

// RankOf returns the shedding priority with the given name, or 0 for an unknown name.
func RankOf(name string) pb.Rank {
	return pb.Rank(slices.Index(RankNames(), name) + 1)
}

// OverflowExplanation tells the user what it means for a job to be in the overflow queue.
const OverflowExplanation = "over a rate limit or quota, so it runs only when no other job needs the " +
	"slot"
