package cellserver_test

import (
	"crypto/sha256"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// rewritten returns a cell that has replayed w's log with changed facts, as if an earlier release
// had written them.
func (w *testCell) rewritten(change func(engine.Fact)) *testCell {
	w.t.Helper()
	synctest.Wait()
	s, err := cellnode.New(w.config())
	if err != nil {
		w.t.Fatal(err)
	}
	old := &testCell{
		Node: s, t: w.t, log: newFakeLog(s.Apply), acme: w.acme, globex: w.globex, worker: w.worker,
	}
	w.t.Cleanup(func() {
		s.Close()
		old.log.close()
	})

	for _, data := range w.log.proposed() {
		entry, err := engine.DecodeEntry(data)
		if err != nil {
			w.t.Fatal(err)
		}
		for _, f := range entry.Facts {
			change(f)
		}
		old.log.index++
		s.Apply(old.log.index, engine.AppendEntry(nil, entry))
	}

	if err := s.Lead(old.log); err != nil {
		w.t.Fatal(err)
	}
	return old
}

// A repeated submission is a duplicate of a job with an old hash, with or without retry_key and
// even after its deadline. A different body is still rejected.
func TestKeyWithAnOldHashStillHolds(t *testing.T) {
	for name, marked := range map[string]bool{"as sent": false, "with retry_key": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				deadline := timestamppb.New(time.Now().Add(time.Minute))
				spec := func(key string, retry bool) *pb.JobSpec {
					return &pb.JobSpec{
						Operation: "op", IdempotencyKey: key, RetryKey: retry, Traceparent: "00-1",
						Delay: durationpb.New(time.Second), Deadline: deadline,
					}
				}
				body, err := proto.MarshalOptions{Deterministic: true}.Marshal(spec("", marked))
				if err != nil {
					t.Fatal(err)
				}
				sum := sha256.Sum256(body)

				w := startCell(t, nil)
				id := w.submit(w.acme, spec("k", false))
				w = w.rewritten(func(f engine.Fact) {
					if f, ok := f.(*engine.SubmitFact); ok {
						f.BodyHash = [16]byte(sum[:16])
					}
				}).restarted()

				for range 2 {
					for _, retry := range []bool{true, false} {
						if w.submit(w.acme, spec("k", retry)) != id {
							t.Errorf("the repetition with retry_key %t created a new job", retry)
						}
					}

					// Unlike today's hash, the old ones cover the trace.
					otherWork, otherTrace := spec("k", true), spec("k", true)
					otherWork.Operation, otherTrace.Traceparent = "other", "00-2"
					for _, other := range []*pb.JobSpec{otherWork, otherTrace} {
						_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: other})
						wantRejection(t, other.String(), err, connect.CodeAlreadyExists, "KEY_TAKEN",
							"idempotency_key")
					}
					time.Sleep(2 * time.Minute)
				}
			})
		})
	}
}
