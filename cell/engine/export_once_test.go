package engine_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

const largePayloadBytes = 16 << 10

// trackedPair returns a source whose lane is tracked after it got the given number of jobs, and a
// staged target.
func trackedPair(t *testing.T, jobs int) (source, target *testCell) {
	t.Helper()
	source, target = newTestCell(t, fixtureLimits()), newTestCell(t, fixtureLimits())
	source.must(&engine.PolicyFact{Policy: cellPolicy()})
	for range jobs {
		source.submit("")
	}
	source.must(&engine.TrackFact{Lane: testLane, Move: siteMove})
	target.must(cellStage(2))
	return source, target
}

func (x *testCell) submitLarge() cell.JobID {
	x.t.Helper()
	x.ids++
	payload := engine.Payload{
		Kind: engine.PayloadData, Data: bytes.Repeat([]byte{byte(x.ids)}, largePayloadBytes),
	}
	f := &engine.SubmitFact{
		ID: cell.JobID{0: 2, 15: byte(x.ids)}, Tenant: "acme", Class: cell.ClassBatch, Packed: true,
	}
	f.Spec = engine.Spec{
		Operation: "op", Retry: engine.Retry{AttemptsMax: 3}, Retention: time.Hour,
		Content: engine.Parts{Payload: payload}.Pack(),
	}
	x.must(f)
	return f.ID
}

func (x *testCell) grant(id cell.JobID) {
	x.t.Helper()
	lease := engine.Lease{Token: engine.Token{Nonce: 1}, Session: "s"}
	x.must(&engine.GrantFact{ID: id, Lease: lease})
}

// exportOnce returns the next chunk after a cursor.
func (x *testCell) exportOnce(from engine.Cursor) *engine.ImportFact {
	x.t.Helper()
	records, _, next, err := x.s.ExportOnce(testLane, from, 1<<20, 1000)
	if err != nil {
		x.t.Fatal(err)
	}
	return &engine.ImportFact{
		Lane: testLane, Move: siteMove, Begin: from, End: next, Records: records.Whole(),
	}
}

func checkCopied(t *testing.T, source, target *testCell, id cell.JobID) {
	t.Helper()
	got, want := target.s.Job(id), source.s.Job(id)
	if got.State != want.State {
		t.Errorf("state: got %v, want %v", got.State, want.State)
	}
	if !bytes.Equal(got.Spec.Content, want.Spec.Content) {
		t.Errorf("content: got %d other bytes, want the source's", len(got.Spec.Content))
	}
}

func TestExportSendsAPayloadOnce(t *testing.T) {
	source, target := trackedPair(t, 0)
	id := source.submitLarge()
	first := source.exportOnce(engine.Cursor{})
	target.must(first)

	source.grant(id)
	second := source.exportOnce(first.End)
	target.must(second)

	if got, want := len(second.Records), 1<<10; got > want {
		t.Errorf("the change took %d bytes, want at most %d", got, want)
	}
	checkCopied(t, source, target, id)
}

// The mover joins several exports into one chunk.
func TestImportFindsAPayloadInTheSameChunk(t *testing.T) {
	source, target := trackedPair(t, 0)
	id := source.submitLarge()
	chunk := source.exportOnce(engine.Cursor{})
	source.grant(id)
	more := source.exportOnce(chunk.End)

	chunk.End, chunk.Records = more.End, append(chunk.Records, more.Records...)
	target.must(chunk)
	checkCopied(t, source, target, id)
}

// Another leader may have exported the same range without the job, which had changed by then.
func TestExportRepeatsAPayloadThatTheTargetLacks(t *testing.T) {
	source, target := trackedPair(t, 0)
	id := source.submitLarge()
	lost := source.exportOnce(engine.Cursor{})
	lost.Records = nil
	target.must(lost)

	source.grant(id)
	target.mustReject(source.exportOnce(lost.End), engine.ErrCursor)
	target.must(source.exportOnce(lost.End))
	checkCopied(t, source, target, id)
}

func TestSeedCountsItsJobsOnce(t *testing.T) {
	const jobs, step = 20, 5
	source, _ := trackedPair(t, jobs)
	var at engine.Cursor
	source.s.ExportLeft(testLane, at)

	for want := int64(jobs - step); want > 0; want -= step {
		var err error
		if _, _, at, err = source.s.Export(testLane, at, 1<<20, step); err != nil {
			t.Fatal(err)
		}
		if got := source.s.SeedCountedAt(testLane); got != at.Seeded {
			t.Errorf("the count is for position %d, want %d", got, at.Seeded)
		}
		if got, _ := source.s.ExportLeft(testLane, at); got != want {
			t.Errorf("jobs left: got %d, want %d", got, want)
		}
	}
}
