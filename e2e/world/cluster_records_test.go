package world

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cell/history/recorder"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	recordBytesMax  = 16 << 20
	recordRetention = 30 * 24 * time.Hour
)

// recordStore holds a run's hourly cost records. They are its only real files, so only the seeds
// with the feature costRecords have them.
type recordStore struct {
	dir     string
	archive *recorder.Archive // the control plane's copies, which survive its crashes
}

// openRecords creates the store. The caller removes it once the run's goroutines have ended.
func (w *world) openRecords() (remove func()) {
	if !w.has(costRecords) {
		return func() {}
	}

	dir := must(os.MkdirTemp("", "fairlead-world-"))
	w.records = &recordStore{dir: dir, archive: recorder.OpenArchive(recorder.ArchiveConfig{
		Dir: filepath.Join(dir, "hours"), BytesMax: recordBytesMax,
	})}
	return func() { _ = os.RemoveAll(dir) } // a leftover directory does not fail the run
}

// openRecorderLocked gives a cell's new replica a recorder of costs, if the run has records, and
// returns its directory. The caller holds the disk's lock.
func (n *node) openRecorderLocked(cfg *cellserver.Config) (dir string) {
	w, d := n.world, &n.disk
	if w.records == nil {
		return ""
	}

	if len(d.recordDirs) > 0 {
		dir, d.recordDirs = d.recordDirs[0], d.recordDirs[1:]
	} else {
		dir = must(os.MkdirTemp(w.records.dir, "replica-"))
	}

	r := recorder.Open(recorder.Config{
		Dir:        dir,
		Sums:       recorder.Bound{BytesMax: recordBytesMax, Retention: recordRetention},
		Free:       func() (int64, error) { return 1 << 40, nil },
		Objectives: cfg.Leader.Measure.Objectives, Expected: cfg.Leader.ExpectedCost,
		Logger: cfg.Logger,
	})
	w.tasks.Go(func() {
		<-w.alive.Done()
		r.Close()
	})
	cfg.Recorder, cfg.ReplicateSlots = r, true
	return dir
}

func (r *cellReplica) ListHours(
	ctx context.Context, req *pb.ListHoursRequest,
	stream *connect.ServerStream[pb.ListHoursResponse],
) error {
	if req.GetUpToNow() {
		_, _ = r.server.RecordUpToNow() // fails on a follower, which has nothing to add
	}
	listing, err := r.recorder.Listing(ctx, cell.ID(r.log.peer.Cell))
	if err != nil {
		return connect.NewError(connect.CodeUnavailable, err)
	}

	resp := &pb.ListHoursResponse{
		Retention: durationpb.New(listing.Retention), Disabled: listing.Disabled,
	}
	for _, c := range listing.Copies {
		resp.Names = append(resp.Names, c.Name())
	}
	return stream.Send(resp)
}

func (r *cellReplica) ReadHour(
	_ context.Context, req *pb.ReadHourRequest, stream *connect.ServerStream[pb.ReadHourResponse],
) error {
	c, ok := copies.Parse(req.GetName())
	if !ok {
		return connect.NewError(connect.CodeInvalidArgument, errors.New("not an hourly record"))
	}
	data, err := r.recorder.ReadCopy(c)
	if err != nil {
		return connect.NewError(connect.CodeNotFound, err)
	}
	return stream.Send(&pb.ReadHourResponse{Data: data})
}
