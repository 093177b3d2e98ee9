package statusservice

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/cellserver/internal/convert"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// CaptureTrace returns a page of all tenants' retained jobs, in order of acceptance.
func (h Status) CaptureTrace(
	ctx context.Context, req *pb.CaptureTraceRequest,
) (*pb.CaptureTraceResponse, error) {
	s := h.service
	c := capture{service: s, resp: &pb.CaptureTraceResponse{}}
	var badSize, badFrom, badTo, err error
	c.size, badSize = admit.Page("page_size", cmp.Or(req.GetPageSize(), admit.PageMax))
	c.from, badFrom = wire.ParseTime("from", req.GetFrom())
	c.to, badTo = wire.ParseTime("to", req.GetTo())
	if err := cmp.Or(badSize, badFrom, badTo); err != nil {
		return nil, s.server.Fail(ctx, err)
	}
	if c.to != 0 && c.to <= c.from {
		return nil, s.server.Fail(ctx, cell.Invalidf("to", "give a later time, or none",
			"is %v, not after from", c.to.Time()))
	}
	if c.last, err = convert.ParsePageToken(req.GetPageToken()); err != nil {
		return nil, s.server.Fail(ctx, err)
	}

	for _, step := range []func(replica.View) (more bool, err error){c.find, c.take} {
		if err := s.replica.Scan(ctx, step); err != nil {
			return nil, s.server.Fail(ctx, err)
		}
	}

	if c.truncated {
		c.resp.NextPageToken = convert.PageToken(c.last)
	}
	return c.resp, nil
}

const (
	// captureTenants and captureJobs limit the tenants and jobs visited per hold of the cell's
	// lock, to a fraction of a millisecond.
	captureTenants = 256
	captureJobs    = 64
	// captureScanMax limits the jobs visited for one page. A page of a distant period may therefore
	// be short, with a token to continue.
	captureScanMax = 20_000
)

// capture builds a page by merging the lanes' job lists in order of acceptance. It holds the cell's
// lock in short steps. Changes between steps are harmless: lists grow only at their ends, and
// removed jobs are skipped.
//
// Lanes that came from different cells can have jobs with the same sequence number. Those stay on
// one page, which may then exceed its size slightly. In a migrated lane, a job may also have an
// earlier creation time, by another cell's clock, than a job with a lower number.
type capture struct {
	service  *Service
	size     int
	from, to cell.Instant
	resp     *pb.CaptureTraceResponse

	tenants   int                     // visited so far
	heads     cell.Heap[*head, bySeq] // the next job of each lane that is served here
	scanned   int                     // jobs visited so far
	last      uint64                  // the sequence number of the last visited job
	truncated bool                    // more jobs remain than fit on the page
}

// head is the sequence number of a lane's next job.
type head struct {
	seq   uint64
	lane  cell.Lane
	index int32
}

type bySeq struct{}

func (bySeq) Index(h *head) *int32   { return &h.index }
func (bySeq) Before(a, b *head) bool { return a.seq < b.seq }

// find finds the next job of each lane of a few more tenants.
func (c *capture) find(v replica.View) (bool, error) {
	if v.Leader == nil {
		return false, replica.ErrNotLeading
	}

	n := v.State.TenantCount()
	for end := min(n, c.tenants+captureTenants); c.tenants < end; c.tenants++ {
		for _, class := range cell.Classes() {
			l := v.State.TenantAt(c.tenants).Lane(class)
			if cellserver.Elsewhere(l) {
				continue // its own cell captures it
			}
			if j := l.After(c.last); j != nil {
				c.heads.Push(&head{seq: j.Seq, lane: l.ID})
			}
		}
	}
	return c.tenants < n, nil
}

// take adds a few more jobs to the page.
func (c *capture) take(v replica.View) (bool, error) {
	s := c.service
	if v.Leader == nil {
		return false, replica.ErrNotLeading
	}

	for range captureJobs {
		if len(c.heads) == 0 {
			return false, nil
		}

		if (len(c.resp.Records) >= c.size || c.scanned >= captureScanMax) && c.heads[0].seq != c.last {
			c.truncated = true
			return false, nil
		}

		l := v.State.Lane(c.heads[0].lane)
		j := l.After(c.heads[0].seq - 1)
		if j != nil && j.Seq == c.heads[0].seq {
			if c.to != 0 && j.Created >= c.to && l.Epoch == 0 {
				c.heads.Remove(c.heads[0]) // the lane's later jobs are too new as well
				continue
			}

			c.scanned++
			c.last = j.Seq
			if j.Created >= c.from && (c.to == 0 || j.Created < c.to) {
				c.resp.Records = append(c.resp.Records, s.record(j))
			}
			j = l.After(j.Seq)
		}

		if j == nil || cellserver.Elsewhere(l) {
			c.heads.Remove(c.heads[0])
			continue
		}

		c.heads[0].seq = j.Seq
		c.heads.Fix(c.heads[0])
	}
	return true, nil
}

// record converts a job for replay by the simulator.
func (s *Service) record(j *engine.Job) *pb.TraceRecord {
	m := &pb.TraceRecord{
		JobId: j.ID.String(), Tenant: string(j.Lane.ID.Tenant),
		Organization: string(j.Lane.Tenant.Policy.Organization),
		Class:        wire.Class(j.Lane.ID.Class), Operation: string(j.Spec.Operation),
		Arrival: wire.Time(j.Created), Start: wire.Time(j.LeasedAt),
		Cost: int64(j.Charged), DeclaredCost: int64(j.Spec.Cost), State: convert.StateTo(j.State),
		Deadline: wire.Time(j.Spec.Deadline),
		Priority: j.Spec.Priority, Preemptible: j.Spec.Preemptible, Sidelined: j.Spec.Sidelined,
	}

	// A trace has no space for the keys that the cell adds to a full set.
	m.ConcurrencyKeys = convert.KeysTo(j.Spec.Keys[:min(len(j.Spec.Keys), cell.ConcurrencyKeysMax)])
	if j.State.Ended() {
		m.Finish = wire.Time(j.Finished)
		if ran := s.runTime(j); ran > 0 {
			m.Run = durationpb.New(ran)
		}
	}
	return m
}

// runTime returns the run time of a finished job's last attempt, as far as it is known.
func (s *Service) runTime(j *engine.Job) time.Duration {
	switch {
	case j.Attempt == 0:
		return 0
	case j.LastOutcome == engine.OutcomeNone: // cancelled while it ran
		return j.Finished.Sub(j.LeasedAt)
	default:
		return s.storedRunTime(j)
	}
}
