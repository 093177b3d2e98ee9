package tenantcmd

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestAuditVerifyChecksRetainedRecords(t *testing.T) {
	fakeTime := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	previous := [32]byte{1}
	hash := state.AuditRecord{
		Sequence: 7, Time: cell.InstantOf(fakeTime), Actor: "admin",
	}.Chain(previous)
	r := &pb.AuditRecord{
		Sequence: 7, Time: timestamppb.New(fakeTime), Actor: "admin", Hash: hash[:],
		PreviousHash: previous[:],
	}
	c := chain{oldest: &pb.AuditRecord{Sequence: 1000}}
	if err := c.add(r); err != nil || c.retained != 1 {
		t.Errorf("a retained record after a gap: %v", err)
	}
	r.Actor = "somebody else"
	if c.add(r) == nil {
		t.Error("a changed record passes")
	}
}
