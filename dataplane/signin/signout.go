package signin

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/atomicfile"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const (
	// signOutsPerOwner limits the sign-outs stored per API key or person. At the limit, all older
	// sessions count as ended, so dropping an entry revives none.
	signOutsPerOwner = 32
	// shareInterval is the sync interval. A sign-out reaches every gateway within two intervals.
	shareInterval = 2 * time.Second
)

// signOuts holds the sessions that were ended before they expired. Merging is a set union, so
// gateways converge in any order and a new control plane leader relearns everything from them.
type signOuts struct {
	file   string
	log    *slog.Logger
	saving sync.Mutex // taken before mu

	mu sync.Mutex
	of map[string][]int64 // sorted expiry times; the slices are immutable
}

func openSignOuts(file string, log *slog.Logger) *signOuts {
	o := &signOuts{file: file, log: log, of: map[string][]int64{}}
	var stored pb.ShareSignOutsResponse
	b, err := os.ReadFile(file)
	if err == nil {
		err = proto.Unmarshal(b, &stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the console's sign-outs", "file", file, "error", err)
	}
	o.merge(stored.GetSignOuts())
	return o
}

func (o *signOuts) has(owner string, expires time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	i, found := slices.BinarySearch(o.of[owner], expires.UnixNano())
	return found || (i == 0 && len(o.of[owner]) == signOutsPerOwner)
}

func (o *signOuts) add(owner string, expires time.Time) {
	o.learn([]*pb.SignOuts{{Owner: owner, Sessions: []int64{expires.UnixNano()}}})
}

// learn merges sign-outs and saves any change.
func (o *signOuts) learn(news []*pb.SignOuts) {
	if !o.merge(news) {
		return
	}
	o.saving.Lock()
	defer o.saving.Unlock()
	b, err := proto.Marshal(&pb.ShareSignOutsResponse{SignOuts: o.all()})
	if err == nil {
		err = atomicfile.Write(o.file, b)
	}
	if err != nil {
		o.log.Warn("cannot save the console's sign-outs", "file", o.file, "error", err)
	}
}

func (o *signOuts) merge(news []*pb.SignOuts) (changed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, n := range news {
		known := o.of[n.GetOwner()]
		union := slices.Compact(slices.Sorted(slices.Values(slices.Concat(known, n.GetSessions()))))
		union = union[max(0, len(union)-signOutsPerOwner):]
		if !slices.Equal(union, known) {
			o.of[n.GetOwner()], changed = union, true
		}
	}
	return changed
}

// all forgets the owners whose sessions have all expired, and returns the others.
func (o *signOuts) all() (list []*pb.SignOuts) {
	now := time.Now().UnixNano()
	o.mu.Lock()
	defer o.mu.Unlock()
	for owner, sessions := range o.of {
		if sessions[len(sessions)-1] < now {
			delete(o.of, owner)
		} else {
			list = append(list, &pb.SignOuts{Owner: owner, Sessions: sessions})
		}
	}
	return list
}

// ShareSignOuts implements SessionService.
func (s *Server) ShareSignOuts(
	_ context.Context, req *pb.ShareSignOutsRequest,
) (*pb.ShareSignOutsResponse, error) {
	s.signOuts.learn(req.GetSignOuts())
	return &pb.ShareSignOutsResponse{SignOuts: s.signOuts.all()}, nil
}

// Share syncs sign-outs with the control plane's leader until ctx ends.
func (s *Server) Share(ctx context.Context, control rpc.SessionServiceClient) {
	for tick := time.Tick(shareInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}

		call, cancel := context.WithTimeout(ctx, shareInterval)

		// The next round retries, and other components log control plane outages.
		resp, _ := control.ShareSignOuts(call, &pb.ShareSignOutsRequest{SignOuts: s.signOuts.all()})
		cancel()
		s.signOuts.learn(resp.GetSignOuts())
	}
}
