package bulkservice

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func FuzzPageTokens(f *testing.F) {
	f.Add(listEnd{seq: 300, split: true, class: cell.ClassBatch}.token())
	f.Add(walkPosition{class: cell.ClassBatch, seq: 7, last: 300, began: 1}.token())

	f.Fuzz(func(t *testing.T, text string) {
		if text == "" {
			return // the first page has no token
		}
		if end, err := parseListEnd(text); err == nil {
			if again, err := parseListEnd(end.token()); err != nil || again != end {
				t.Errorf("%v is read back as %v, %v", end, again, err)
			}
		}
		if p, err := parseWalkPosition(text, &filter{}); err == nil {
			if again, err := parseWalkPosition(p.token(), &filter{}); err != nil || again != p {
				t.Errorf("%v is read back as %v, %v", p, again, err)
			}
		}
	})
}

// Any record is either rejected or has a valid walk position.
func FuzzBulkRecord(f *testing.F) {
	whole := &storedBulk{BulkRecord: &pb.BulkRecord{
		Class: pb.Class_CLASS_BATCH,
		Bulk: &pb.Bulk{
			StartTime: wire.Time(1), Spec: &pb.BulkSpec{Action: pb.BulkAction_BULK_ACTION_CANCEL},
		},
	}}
	f.Add(whole.fact(0).Data)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		b := &storedBulk{was: engine.ObjectFact{Data: data}}
		if b.decode() != nil {
			return
		}
		_, filter, err := storedPlan(b.GetBulk().GetSpec())
		if err == nil && len(filter.states) == 0 || !b.position().class.Valid() {
			t.Errorf("the invalid record %v was accepted", b.BulkRecord)
		}
	})
}
