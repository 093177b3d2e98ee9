package clustercmd

import (
	"context"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/control/restore"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// deletedTenants caches the control plane's deletions during a restore of cells.
type deletedTenants struct {
	began map[cell.TenantID]time.Time // nil until they are listed
	noted []cell.TenantID             // those that the command has named
}

// dropDeleted removes the tenants that were deleted after they were saved. The control plane would
// reject their jobs, and a later tenant with the same id would then not even start empty.
func (cr *clusterRestore) dropDeleted(ctx context.Context, found restore.Tenants) error {
	if err := cr.deleted.list(ctx, cr.session); err != nil {
		return err
	}

	var dropped []cell.TenantID
	for id, saved := range found {
		if !saved.Whole() || !cr.deleted.began[id].After(saved.Time()) {
			continue
		}
		delete(found, id)
		if !slices.Contains(cr.deleted.noted, id) {
			dropped = append(dropped, id)
		}
	}

	slices.Sort(dropped)
	noteDeleted(cr.session.App, dropped)
	cr.deleted.noted = append(cr.deleted.noted, dropped...)
	return nil
}

func (d *deletedTenants) list(ctx context.Context, s *cli.Session) error {
	if d.began != nil {
		return nil
	}

	d.began = map[cell.TenantID]time.Time{}
	req := &pb.ListDeletionsRequest{PageSize: cli.PageSizeMax}
	fetch := func() (*pb.ListDeletionsResponse, error) {
		return restoreCall(ctx, s, "list the deleted tenants", s.Deletions.ListDeletions, req)
	}
	for resp, err := range cli.Pages(req, fetch) {
		if err != nil {
			return err
		}
		for _, receipt := range resp.GetDeletions() {
			d.began[cell.TenantID(receipt.GetTenant())] = receipt.GetBeginTime().AsTime()
		}
	}
	return nil
}
