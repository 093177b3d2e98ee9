package cellserver_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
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
		level  int
		onDisk bool
		job    *pb.JobSpec
	}{
		"same beginning": {cell.Level9, true, markerJob(4096, "and more")},
		"small":          {cell.Level9, true, markerJob(100, "")},
		"identical":      {cell.Level10, true, markerJob(4096, "")},
		"in memory":      {cell.Level10, false, markerJob(4096, "")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, func(cfg *cellserver.Config) { cfg.Leader.Level = c.level })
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

// A replica of release 0.10.0 could run the job in neither form.
func TestPayloadThatEqualsAMarkerNeedsLevel10(t *testing.T) {
	w := startCell(t, atLevel9)
	_, err := w.Jobs().Submit(w.acme, &pb.SubmitRequest{Job: markerJob(4096, "")})
	if err == nil || !strings.Contains(err.Error(), "feature level 10") {
		t.Errorf("got %v, want an error that names feature level 10", err)
	}
}
