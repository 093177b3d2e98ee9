package summary

import (
	"iter"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell/health"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The Go SDK begins a new session whenever a worker is assigned to other cells, and numbers it: ID,
// ID-2, ID-3. To the cells, one worker leaves and another joins. This file makes them one again.

// visits holds what the sessions of each worker have in common, by the ID of its first one.
type visits struct {
	latest map[string]int
	joined map[string]*timestamppb.Timestamp
}

func visitsOf(cells []*pb.GetSituationResponse) *visits {
	v := &visits{latest: map[string]int{}, joined: map[string]*timestamppb.Timestamp{}}
	for _, c := range cells {
		for session := range c.GetSharedSlots() { // order-free: a maximum
			id, n := splitSession(session)
			v.latest[id] = max(v.latest[id], n)
		}

		for _, e := range c.GetWorkerEvents() {
			id, n := splitSession(e.Session)
			v.latest[id] = max(v.latest[id], n)
			if v.joined[id] == nil || e.JoinTime.AsTime().Before(v.joined[id].AsTime()) {
				v.joined[id] = e.JoinTime
			}
		}
	}
	return v
}

// splitSession returns a session's ID without its number, and that number or 0. The ID must be as
// random as the SDK's, because "web-2" may be a session of another worker than "web-1".
func splitSession(session string) (id string, n int) {
	const alphabet, lengthMin = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", 26

	id, number, _ := strings.Cut(session, "-")
	n, err := strconv.Atoi(number)
	if err != nil || n < 2 || len(id) < lengthMin || strings.Trim(id, alphabet) != "" {
		return session, 0
	}
	return id, n
}

// current yields the events of each worker's latest session, with the time at which it first joined.
func (v *visits) current(events []*pb.WorkerEvent) iter.Seq[*pb.WorkerEvent] {
	return func(yield func(*pb.WorkerEvent) bool) {
		for _, e := range events {
			id, n := splitSession(e.Session)
			if n > 0 {
				e = proto.CloneOf(e)
				e.JoinTime = v.joined[id]
				if health.Change(e.Change) == health.Joined {
					e.Time = e.JoinTime
				}
			}
			if n == v.latest[id] && !yield(e) {
				return
			}
		}
	}
}
