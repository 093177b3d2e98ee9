package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fairlead/fairlead/cell/cellserver"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// copyUntilRejected copies acme's batch lane, and returns the first rejection or nil.
func (p *pair) copyUntilRejected(reunites bool) error {
	from, to := p.owner(batch).Lanes(), p.other(batch).Lanes()
	for cursor := p.other(batch).laneView(batch).GetCursor(); ; {
		chunk, err := from.ExportLane(p.t.Context(), &pb.ExportLaneRequest{
			Move: p.move, Tenant: "acme", Class: batch, Cursor: cursor,
		})
		if err != nil || chunk.GetCount() == 0 {
			return err
		}

		imported, err := to.ImportLane(p.t.Context(), &pb.ImportLaneRequest{
			Move: p.move, Tenant: "acme", Class: batch, Records: chunk.GetRecords(),
			Cursor: cursor, Next: chunk.GetNext(), Reunites: reunites,
		})
		if err != nil {
			return err
		}
		cursor = imported.GetCursor()
	}
}

func TestImportThatReunitesATenantMayExceedItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, func(c *cellserver.Config) {
			if c.Cell == "cell-2" {
				c.Leader.Capacity.MemoryBytes = 4 << 20 // the backlog below takes 83% of its allowance
			}
		})
		source, payload := p.cells[0], jsonPayload(`"`+strings.Repeat("a", 50_000)+`"`)
		for range 40 {
			source.submit(source.acme, &pb.JobSpec{Operation: "op", Class: batch, Payload: payload})
		}
		p.stage(batch)

		if err := p.copyUntilRejected(false); rejection.From(err).GetScope() != "tenant" {
			t.Fatalf("an ordinary copy returned %v, want a limit of the tenant", err)
		}
		if err := p.copyUntilRejected(true); err != nil {
			t.Errorf("the copy that reunites the tenant returned %v", err)
		}
	})
}
