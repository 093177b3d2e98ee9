// Package bulkservice serves every call that selects a cell's jobs with a filter: lists, counts,
// failure groups, bulk changes, and the operators' scans across tenants. All of them hold the cell's
// lock in short steps. A walk (walk.go) visits one tenant's jobs, and a scan (scan.go) all tenants'.
//
// A bulk operation is stored as one object in its tenant's interactive lane, whichever jobs it
// affects, because gateways send a tenant's calls there. The operation of a job batch is stored in
// the batch's lane instead, since both change in one log entry. The leader executes them (runner.go).
package bulkservice

import (
	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/replica"
)

// Service serves BulkService and CellScanService.
type Service struct {
	server  *cellserver.Server
	cfg     *cellserver.Config
	replica *replica.Replica
	locks   *tenantLocks
	scans   scanState
	paces   paces
}

// New returns the service of a server.
func New(server *cellserver.Server) *Service {
	server.MapErrors(cellserver.ErrorMapping{
		Err: errScanLost, Code: connect.CodeAborted, Reason: cellserver.ReasonChanged,
	})
	return &Service{
		server: server, cfg: server.Config(), replica: server.Replica(),
		locks: newTenantLocks(), scans: newScanState(), paces: paces{byID: map[paceKey]*pace{}},
	}
}

// Hooks returns the hooks that the service needs on its replica.
func (s *Service) Hooks() replica.Hooks {
	return replica.Hooks{Run: s.runBulks, Applied: s.scans.applied, Restoring: s.scans.restoring}
}

// Jobs completes [cellserver.Jobs] with the calls that take a filter.
type Jobs struct {
	cellserver.Jobs

	service *Service
}

// Jobs returns the handler of JobService.
func (s *Service) Jobs() Jobs { return Jobs{s.server.Jobs(), s} }

// Batches completes [cellserver.Batches] with the calls that start a bulk operation.
type Batches struct {
	cellserver.Batches

	service *Service
}

// Batches returns the handler of BatchService.
func (s *Service) Batches() Batches { return Batches{s.server.Batches(), s} }
