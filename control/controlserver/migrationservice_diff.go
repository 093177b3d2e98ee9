package controlserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const (
	// differencesMax limits the records that a response lists. The last bucket is always listed
	// completely.
	differencesMax = 500
	// bucketsPerCall limits the buckets whose records are read for one response, because the cell
	// scans the whole lane for each.
	bucketsPerCall = 16
	// diffPageTime ends a response early if those scans are slow.
	diffPageTime = 2 * time.Second
	// digestPoll is the polling interval for a digest that a cell is computing.
	digestPoll = 50 * time.Millisecond
)

// These are the kinds of difference.
const (
	missingAtSource = "missing at source"
	missingAtTarget = "missing at target"
	differs         = "differs"
)

// errNoCopy is returned when the copy does not exist yet, or no longer exists.
var errNoCopy = preconditionf(reasonMigration, "",
	"there is no copy to compare: a copy exists from seeding until the migration is completed, "+
		"aborted or rolled back")

// DiffMigration implements MigrationService. Both lanes keep changing during the comparison, so a
// difference is real only if the response has SamePoint set.
func (s migrationService) DiffMigration(
	ctx context.Context, req *pb.DiffMigrationRequest,
) (_ *pb.DiffMigrationResponse, err error) {
	defer s.convertError(ctx, &err)
	lead, errLead := s.leading()
	of, err := s.migration(req.GetId(), req.GetTenant())
	if err := cmp.Or(errLead, err); err != nil {
		return nil, err
	}

	c := laneComparison{record: of.Record, class: cmp.Or(cell.Class(req.GetClass()), of.Order[0])}
	if !c.class.Valid() {
		return nil, cell.Invalidf("class", "use interactive or batch", "is %d", req.GetClass())
	}
	if of.State < migrate.Seeding || (of.State > migrate.CutOver && of.State != migrate.Reversing) {
		return nil, errNoCopy
	}

	c.source, c.target = lead.lanes(of.Source), lead.lanes(of.Target)
	if _, limited := ctx.Deadline(); !limited { // a caller may allow a large lane more time
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	return c.diff(ctx, int(req.GetAfterBucket()))
}

// laneComparison compares the source's and the target's lane for one class of a migration.
type laneComparison struct {
	record         migrate.Record
	class          cell.Class
	source, target rpc.LaneServiceClient
}

func (c *laneComparison) diff(ctx context.Context, after int) (*pb.DiffMigrationResponse, error) {
	before, err := c.samePoint(ctx)
	if err != nil {
		return nil, err
	}

	source, err := c.digest(ctx, c.source, c.record.Source)
	if err != nil {
		return nil, err
	}

	target, err := c.digest(ctx, c.target, c.record.Target)
	if err != nil {
		return nil, err
	}

	out := &pb.DiffMigrationResponse{
		Equal: bytes.Equal(source.GetDigest(), target.GetDigest()), Buckets: int32(len(source.GetBuckets())),
	}
	if len(target.GetBuckets()) != len(source.GetBuckets()) {
		return nil, cellError(c.record.Target, errors.New(
			"it has a different number of buckets: run the same release on both cells"))
	}

	read, began := 0, time.Now()
	for i := range source.GetBuckets() {
		if bytes.Equal(source.GetBuckets()[i], target.GetBuckets()[i]) {
			continue
		}

		out.BucketsDiffer++
		switch bucket := i + 1; {
		case bucket <= after || out.GetNextBucket() != 0:
		case read == bucketsPerCall, len(out.GetDifferences()) >= differencesMax,
			read > 0 && time.Since(began) >= diffPageTime:
			out.NextBucket = int32(bucket - 1)
		default:
			read++
			found, err := c.bucket(ctx, bucket)
			if err != nil {
				return nil, err
			}
			out.Differences = append(out.Differences, found...)
		}
	}

	now, err := c.samePoint(ctx)
	out.SamePoint = before != 0 && before == now
	return out, err
}

// samePoint returns 0 if one lane is ahead of the other, and otherwise the number of their last
// change plus one.
func (c *laneComparison) samePoint(ctx context.Context) (uint64, error) {
	owner, other := c.source, c.target
	at := []cell.ID{c.record.Source, c.record.Target}
	if c.record.Owner(c.class) == c.record.Target {
		owner, other = other, owner
		slices.Reverse(at)
	}

	var seen [2]*pb.LaneView
	for i, client := range []rpc.LaneServiceClient{owner, other} {
		m, err := client.GetLanes(ctx, &pb.GetLanesRequest{Tenant: string(c.record.Tenant)})
		if err != nil {
			return 0, cellError(at[i], err)
		}
		for _, v := range m.GetLanes() {
			if v.GetClass() == pb.Class(c.class) {
				seen[i] = v
			}
		}
	}

	if seen[1].GetCursor().GetSeeded() != migrate.SeededAll ||
		seen[1].GetCursor().GetChange() != seen[0].GetChange() {
		return 0, nil
	}
	return seen[0].GetChange() + 1, nil
}

// digest returns a lane's digests once the cell has computed them.
func (c *laneComparison) digest(
	ctx context.Context, client rpc.LaneServiceClient, id cell.ID,
) (*pb.DigestLaneResponse, error) {
	for {
		m, err := client.DigestLane(ctx, c.request(0))
		if err != nil {
			return nil, cellError(id, err)
		}
		if len(m.GetDigest()) > 0 {
			return m, nil
		}
		if err := sleep.For(ctx, digestPoll); err != nil {
			return nil, cellError(id, fmt.Errorf("its digest is only %d thousandths computed: %w",
				m.GetDone(), err))
		}
	}
}

func (c *laneComparison) request(bucket int) *pb.DigestLaneRequest {
	return &pb.DigestLaneRequest{
		Move: moveMessage(c.record.Move()), Tenant: string(c.record.Tenant),
		Class: pb.Class(c.class), Bucket: int32(bucket),
	}
}

// bucket returns the differences in one bucket.
func (c *laneComparison) bucket(ctx context.Context, bucket int) ([]*pb.Difference, error) {
	source, err := c.source.DigestLane(ctx, c.request(bucket))
	if err != nil {
		return nil, cellError(c.record.Source, err)
	}
	target, err := c.target.DigestLane(ctx, c.request(bucket))
	if err != nil {
		return nil, cellError(c.record.Target, err)
	}
	return differences(source.GetRecords(), target.GetRecords()), nil
}

// differences compares two lists of records. The result is sorted by kind and id.
func differences(source, target []*pb.LaneRecord) []*pb.Difference {
	type name struct{ kind, id string }
	atTarget := make(map[name][]byte, len(target))
	for _, r := range target {
		atTarget[name{r.GetKind(), r.GetId()}] = r.GetDigest()
	}

	var out []*pb.Difference
	add := func(n name, problem string) {
		out = append(out, &pb.Difference{Kind: n.kind, Id: n.id, Problem: problem})
	}
	for _, r := range source {
		n := name{r.GetKind(), r.GetId()}
		digest, ok := atTarget[n]
		delete(atTarget, n)
		switch {
		case !ok:
			add(n, missingAtTarget)
		case !bytes.Equal(digest, r.GetDigest()):
			add(n, differs)
		}
	}

	for n := range atTarget { // order-free: sorted below
		add(n, missingAtSource)
	}

	slices.SortFunc(out, func(a, b *pb.Difference) int {
		return cmp.Or(cmp.Compare(a.GetKind(), b.GetKind()), cmp.Compare(a.GetId(), b.GetId()),
			cmp.Compare(a.GetProblem(), b.GetProblem()))
	})
	return out
}
