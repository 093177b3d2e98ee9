package bulkservice

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// A cross-tenant bulk operation has no record of its own. Its parts are ordinary operations with
// the same id, one for each tenant, so they take turns, migrate and are deleted with their tenants.

const (
	// scanBulksMax ends a piece that reads operations, and scanChangesMax one that writes them.
	scanBulksMax   = 4096
	scanChangesMax = 256
	// scanWriters is the number of records that are written at a time, and so share a log entry.
	scanWriters = 32
)

// bulks returns the sum of one cross-tenant operation or, without an id, the sums of all of them
// and the first of the tenants' own.
func (s *scan) bulks(ctx context.Context, id string, limit int) ([]*pb.ClusterBulk, error) {
	stored, err := s.storedBulks(ctx, id, scanBulksMax)
	return slices.DeleteFunc(sumBulks(stored), func(b *pb.ClusterBulk) bool {
		if b.GetTenant() == "" {
			return false
		}
		limit--
		return limit < 0
	}), err
}

// storedBulks returns all operations or, with an id, the parts of that cross-tenant operation. It
// ends the piece after about most of them.
func (s *scan) storedBulks(
	ctx context.Context, id string, most int,
) (all []*storedBulk, err error) {
	err = s.lanes(ctx, func(l *engine.Lane) bool {
		l.Objects(engine.ObjectBulk, id, func(o *engine.Object) bool {
			s.spent += listedSteps
			if id == "" || o.ID == id {
				all = append(all, storedBulkOf(o))
			}
			return id == ""
		})
		s.full = len(all) >= most
		return true
	})
	return slices.DeleteFunc(all, func(b *storedBulk) bool {
		return b.decode() != nil || (id != "" && !b.GetBulk().GetAllTenants())
	}), err
}

func sumBulks(stored []*storedBulk) []*pb.ClusterBulk {
	parts := make([]*pb.ClusterBulk, len(stored))
	for i, b := range stored {
		parts[i] = wire.BulkPart(string(b.was.Lane.Tenant), b.GetBulk())
	}
	return wire.MergeBulks(parts)
}

// ChangeCellBulk starts or stops a cross-tenant operation for a piece of the cell's tenants.
func (s *Service) ChangeCellBulk(
	ctx context.Context, req *pb.ChangeCellBulkRequest,
) (*pb.ChangeCellBulkResponse, error) {
	w, err := s.newScan(req.GetResume())
	if err = cmp.Or(err, cell.CheckID("id", req.GetId())); err != nil {
		return nil, s.fail(ctx, err)
	}

	c := &bulkChange{scan: w, id: req.GetId(), spec: req.GetSpec(), share: req.GetRateSharePpm()}
	switch {
	case req.GetStop() == (req.GetSpec() != nil):
		err = cell.Invalidf("spec", "set one", "or stop must be set, but not both")
	case c.share < 0 || c.share > wire.WholeRate:
		err = cell.Invalidf("rate_share_ppm", "give a share in millionths",
			"is %d, outside 0 to %d", c.share, wire.WholeRate)
	case req.GetStop():
		err = c.stop(ctx)
	default:
		err = c.start(ctx)
	}

	if err != nil {
		return nil, s.fail(ctx, err)
	}

	resp := &pb.ChangeCellBulkResponse{Progress: w.progress(), Gaps: c.gaps}
	if sums := wire.MergeBulks(c.parts); len(sums) > 0 {
		resp.Bulk = sums[0]
	}
	return resp, nil
}

// bulkChange is one call of ChangeCellBulk.
type bulkChange struct {
	*scan
	id    string
	spec  *pb.BulkSpec
	share int64 // of the rate, in millionths
	parts []*pb.ClusterBulk
	gaps  []*pb.SearchGap
}

func (c *bulkChange) stop(ctx context.Context) error {
	var stored []*storedBulk
	err := c.service.replica.Read(ctx, func() (err error) {
		stored, err = c.storedBulks(ctx, c.id, scanChangesMax)
		return err
	})
	if err != nil {
		return err
	}

	var tenants []cell.TenantID
	for _, b := range stored {
		if tenant := b.was.Lane.Tenant; b.ended() {
			c.parts = append(c.parts, wire.BulkPart(string(tenant), b.GetBulk()))
		} else {
			tenants = append(tenants, tenant)
		}
	}

	return c.forEach(tenants, func(tenant cell.TenantID) (*pb.Bulk, error) {
		b, err := c.service.stopBulk(ctx, tenant, c.id)
		if err != nil {
			return nil, err
		}
		return b.GetBulk(), nil
	})
}

func (c *bulkChange) start(ctx context.Context) error {
	var tenants []cell.TenantID
	var f filter
	err := c.service.replica.Read(ctx, func() (err error) {
		if f, err = checkStart(&pb.Bulk{Id: c.id, Spec: c.spec, AllTenants: true}); err != nil {
			return err
		}
		f.at = c.service.replica.Now()
		tenants, err = c.concerned(ctx, &f)
		return err
	})
	if err != nil {
		return err
	}

	return c.forEach(tenants, func(tenant cell.TenantID) (*pb.Bulk, error) {
		spec := c.specFor(tenant, &f)
		if f.ids != nil && len(spec.GetFilter().GetJobIds()) == 0 {
			return nil, errBulkUnknown // a filter without ids would select all of the tenant's jobs
		}
		part := &pb.Bulk{Id: c.id, Spec: spec, AllTenants: true}
		return c.service.startBulk(ctx, tenant, part, c.share)
	})
}

// concerned returns the tenants that need a part, and adds the parts that already exist to c.
func (c *bulkChange) concerned(
	ctx context.Context, f *filter,
) (tenants []cell.TenantID, err error) {
	var stored []*storedBulk
	err = c.lanes(ctx, func(l *engine.Lane) bool {
		tenant, home := l.ID.Tenant, l.Tenant.Lane(cell.ClassInteractive)
		added := func(*engine.Job) bool { return len(tenants) > 0 && tenants[len(tenants)-1] == tenant }
		add := func(*engine.Job) bool {
			tenants = append(tenants, tenant)
			return true
		}
		finished := true
		switch o := home.Object(engine.ObjectBulk, c.id); {
		case home.Mode != cell.ModeOpen: // the part belongs in that lane's cell
		case o != nil:
			if l == home && c.seq == 0 { // otherwise an earlier piece has just started it
				stored, c.spent = append(stored, storedBulkOf(o)), c.spent+listedSteps
			}
		case f.class != cell.ClassInteractive && cellserver.Elsewhere(l.Tenant.Lane(cell.ClassBatch)):
			add(nil) // jobs in another cell may match; the part waits for the migration
		default:
			finished = c.jobs(l, f, added, add)
		}

		c.full = len(tenants) >= scanChangesMax || len(stored) >= scanBulksMax
		return finished
	})
	for _, b := range stored {
		if b.decode() != nil || !b.GetBulk().GetAllTenants() {
			return nil, errBulkTaken
		}
		c.parts = append(c.parts, wire.BulkPart(string(b.was.Lane.Tenant), b.GetBulk()))
	}
	return tenants, err
}

// specFor returns the spec with only the ids that may be the tenant's, so that a tenant without any
// gets no part.
func (c *bulkChange) specFor(tenant cell.TenantID, f *filter) *pb.BulkSpec {
	spec := proto.CloneOf(c.spec)
	if f.ids == nil {
		return spec
	}

	spec.Filter.JobIds = nil
	c.service.replica.View(func(v replica.View) {
		split := cellserver.Elsewhere(v.State.Tenant(tenant).Lane(cell.ClassBatch))
		for id := range f.ids {
			j := v.State.Job(id)
			if (j == nil && split) || (j != nil && j.Lane.ID.Tenant == tenant) {
				spec.Filter.JobIds = append(spec.Filter.JobIds, id.String())
			}
		}
	})
	slices.Sort(spec.GetFilter().GetJobIds())
	return spec
}

// forEach changes the tenants' parts. A tenant that is migrating or at its limit becomes a gap, and
// any other error fails the call.
func (c *bulkChange) forEach(
	tenants []cell.TenantID, change func(cell.TenantID) (*pb.Bulk, error),
) error {
	for group := range slices.Chunk(tenants, scanWriters) {
		parts, errs := make([]*pb.Bulk, len(group)), make([]error, len(group))
		var writes sync.WaitGroup
		for i, tenant := range group {
			writes.Go(func() { parts[i], errs[i] = change(tenant) })
		}

		writes.Wait()
		for i, err := range errs {
			lane, moved := errors.AsType[*engine.LaneError](err)
			switch tenant := string(group[i]); {
			case err == nil:
				c.parts = append(c.parts, wire.BulkPart(tenant, parts[i]))
			case errors.Is(err, errBulkUnknown), moved && c.erased(lane.Lane):
			case moved, errors.As(err, new(*cell.LimitError)):
				c.gaps = append(c.gaps, &pb.SearchGap{
					Tenant: tenant, Problem: c.service.bulkWaiting(err).GetMessage(),
				})
			default:
				return err
			}
		}
	}
	return nil
}

func (c *bulkChange) erased(id cell.Lane) bool {
	return replica.Query(c.service.replica,
		func(v replica.View) bool { return v.State.Lane(id).Erased() })
}
