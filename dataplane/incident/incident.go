package incident

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// periodDefault is how far back to search for an incident that no leader remembers.
const periodDefault = time.Hour

// GetIncident finds an incident and simulates each mitigation on it.
func (s *Service) GetIncident(
	ctx context.Context, req *pb.GetIncidentRequest,
) (_ *pb.GetIncidentResponse, err error) {
	if rejected, bad := rejection.Error(checkPeriod(time.Now(), req)); bad {
		return nil, rejected
	}

	ctx, cancel := context.WithTimeout(ctx, TimeMax)
	defer cancel()
	if s.lock.Acquire(ctx, 1) != nil {
		return nil, tooSlow()
	}
	defer s.lock.Release(1)

	if proto.Equal(s.last.request, req) && time.Since(s.last.at) < s.last.ttl {
		return s.last.response, nil
	}
	defer func() {
		// A fault in a simulation must not crash the gateway.
		if v := recover(); v != nil {
			slog.ErrorContext(ctx, "panic in a simulation; please report this line",
				"panic", fmt.Sprint(v), "stack", string(debug.Stack()))
			err = connect.NewError(connect.CodeInternal, fmt.Errorf("the simulation failed: %v", v))
		}
	}()

	began := time.Now()
	resp, err := s.investigate(ctx, req)
	switch {
	case ctx.Err() != nil:
		return nil, tooSlow()
	case resp.GetForecast():
		s.last = cachedResponse{req, resp, time.Now(), reuseMin}
	case err == nil && resp.GetIncident() != nil:
		s.last = cachedResponse{req, resp, time.Now(), max(reuseMin, time.Since(began))}
	}
	return resp, err
}

func tooSlow() error {
	return rejection.New(connect.CodeDeadlineExceeded, &pb.Rejection{
		Reason:  "REPLAY_TIME",
		Message: "the simulation timed out: name one cell and a shorter period",
	})
}

func checkPeriod(now time.Time, req *pb.GetIncidentRequest) error {
	for i, t := range []*timestamppb.Timestamp{req.GetFrom(), req.GetTo()} {
		if year := t.AsTime().Year(); t != nil && (!t.IsValid() || year < 2000 || year > 2200) {
			return cell.Invalidf([...]string{"from", "to"}[i],
				"give a time within the last day, which is what the flight recorder keeps",
				"is outside the years 2000 to 2200")
		}
	}

	from, end := wire.Instant(req.GetFrom()), cell.InstantOf(now)
	if from >= min(end, cmp.Or(wire.Instant(req.GetTo()), end)) {
		return &cell.FieldError{
			Field: "from", Problem: "must be earlier than both the end of the period and the " +
				"current time", Remedy: "give an earlier start",
		}
	}
	return nil
}

// investigate analyzes an incident that the leaders know of, or else searches the recordings.
func (s *Service) investigate(
	ctx context.Context, req *pb.GetIncidentRequest,
) (*pb.GetIncidentResponse, error) {
	cells, err := s.situationsOf(ctx, req.GetCell(), &pb.GetSituationRequest{})
	if err != nil {
		return nil, err
	}

	o := summary.Overview(time.Now(), cells, nil)
	now := wire.Instant(o.GetTime())
	from, to := wire.Instant(req.GetFrom()), min(now, cmp.Or(wire.Instant(req.GetTo()), now))
	if from != 0 {
		slices.SortStableFunc(o.GetPast(), func(a, b *pb.Incident) int {
			return cmp.Compare(b.GetLateJobs(), a.GetLateJobs())
		})
	}

	known := slices.Concat(o.GetIncidents(), o.GetPast())
	known = slices.DeleteFunc(known, func(x *pb.Incident) bool {
		return wire.Instant(x.GetStartTime()) > to || cmp.Or(wire.Instant(x.GetEndTime()), now) < from
	})
	if len(known) == 0 {
		return s.search(ctx, o, from, to)
	}

	x := known[0]
	e := &analysis{
		service: s, cell: x.GetCell(), seen: x, own: o.GetOwnDoing(), from: from, to: to,
		forecast: x.GetEndTime() == nil && req.GetTo() == nil,
	}

	// Limit the period to this incident. Two incidents would obscure each other's cause, and hours
	// of normal traffic would dilute the recent minutes that a forecast extrapolates.
	if from == 0 || len(known) > 1 || e.forecast {
		onset, end := wire.Instant(x.GetOnsetTime()), cmp.Or(wire.Instant(x.GetEndTime()), now)
		e.from, e.to = max(from, onset), min(to, end+(end-onset)/4)
	}

	f, err := e.run(ctx, o)
	if err != nil {
		return nil, err
	}
	return f.Report(cell.InstantOf(time.Now()), known[1:]...), nil
}

// search reports on the first cell whose recording contains an incident. from may be 0.
func (s *Service) search(
	ctx context.Context, o *pb.GetOverviewResponse, from, to cell.Instant,
) (*pb.GetIncidentResponse, error) {
	none := summary.NoIncident(o, cmp.Or(from, to.Add(-periodDefault)), to)
	for _, c := range o.GetCells() {
		e := &analysis{service: s, cell: c.GetCell(), own: o.GetOwnDoing(), from: from, to: to}
		if from == 0 { // the leader would remember an incident from its own term
			e.from, e.to = wire.Instant(none.GetFrom()), min(to, wire.Instant(c.GetKnownSince()))
		}
		if c.GetState() == summary.Unknown || e.from >= e.to {
			continue
		}

		f, err := e.run(ctx, o)
		if err != nil {
			return nil, err
		}
		if f.Incident != nil {
			return f.Report(cell.InstantOf(time.Now())), nil
		}

		// A leader that saw the whole period and no incident needs no recording to confirm that.
		witnessed := wire.Instant(c.GetKnownSince()) <= e.from && len(o.GetPast()) == 0
		f.Qualify(none, witnessed)
	}
	return none, nil
}
