package bulkservice

import (
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/leader"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// storedPlan is [bulkPlan] for an operation that has started. Releases up to 0.18.0 accepted a
// newer_than of 0 as no limit, and such an operation finishes as it began.
func storedPlan(spec *pb.BulkSpec) (leader.Action, filter, error) {
	if age := spec.GetFilter().GetNewerThan(); age != nil && age.AsDuration() == 0 {
		spec = proto.CloneOf(spec)
		spec.Filter.NewerThan = nil
	}
	return bulkPlan(spec)
}
