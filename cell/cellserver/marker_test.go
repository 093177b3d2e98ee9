package cellserver_test

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/damage"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// markerJob returns a job whose payload is a marker of the given size, followed by a suffix.
func markerJob(size int, suffix string) *pb.JobSpec {
	data := make([]byte, size)
	damage.Mark(data, 17)
	body := &pb.Payload_Data{Data: []byte(string(data) + suffix)}
	return &pb.JobSpec{Operation: "op", Payload: &pb.Payload{Body: body, ContentType: "image/raw"}}
}

func TestNoPayloadIsMistakenForAMarker(t *testing.T) {
	for name, c := range map[string]struct {
		onDisk bool
		job    *pb.JobSpec
	}{
		"same beginning": {true, markerJob(4096, "and more")},
		"small":          {true, markerJob(100, "")},
		"identical":      {true, markerJob(4096, "")},
		"in memory":      {false, markerJob(4096, "")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				synctest.Wait()
				if c.onDisk {
					w.UseLog(func(index uint64) (io.ReaderAt, error) {
						return bytes.NewReader(w.log.proposed()[index-1]), nil
					}, func(err error) { t.Errorf("the replica stopped: %v", err) })
				}

				id, want := w.submit(w.acme, c.job), c.job.GetPayload()
				if got := w.job(w.acme, id); !proto.Equal(got.GetPayload(), want) {
					t.Fatalf("the job has another payload (damaged: %t)", got.GetPayloadDamaged())
				}
				if !proto.Equal(w.leaseOne(w.worker, "s", "op").GetPayload(), want) {
					t.Error("the worker got another payload")
				}
			})
		})
	}
}
