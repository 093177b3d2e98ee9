// Package mounts lists the services of each role of an agent. The whole-system test mounts the same
// lists.
package mounts

import (
	"net/http"
	"slices"

	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/dataplane/gateway"
	"github.com/fairlead/fairlead/dataplane/incident"
	"github.com/fairlead/fairlead/dataplane/search"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Cell lists the services that a cell offers to users.
func Cell(node *cellnode.Node) []gateway.Mount {
	options := gateway.HandlerOptions()
	return []gateway.Mount{
		gateway.Mounted(rpc.NewJobServiceHandler(node.Jobs(), options...)),
		gateway.Mounted(rpc.NewBulkServiceHandler(node.Bulks(), options...)),
		gateway.Mounted(rpc.NewCellScanServiceHandler(node.Scans(), options...)),
		gateway.Mounted(rpc.NewBatchServiceHandler(node.Batches(), options...)),
		gateway.Mounted(rpc.NewScheduleServiceHandler(node.Schedules(), options...)),
		gateway.Mounted(rpc.NewWorkerServiceHandler(node.Workers(), options...)),
		gateway.Mounted(rpc.NewStatusServiceHandler(node.Status(), options...)),
		gateway.Mounted(rpc.NewMeasureServiceHandler(node.Measures(), options...)),
		gateway.Mounted(rpc.NewUsageServiceHandler(node.Usage(), options...)),
		gateway.Mounted(rpc.NewSituationServiceHandler(node.Situation(), options...)),
		gateway.Mounted(rpc.NewHistoryServiceHandler(node.History(), options...)),
	}
}

// ClusterCell adds the services that a cell in a cluster offers to other agents.
func ClusterCell(node *cellnode.Node) []gateway.Mount {
	options := gateway.HandlerOptions()
	return append(Cell(node),
		gateway.Mounted(rpc.NewTenancyServiceHandler(node.Tenancy(), options...)),
		gateway.Mounted(rpc.NewDispatchServiceHandler(node.Dispatch(), options...)),
		gateway.Mounted(rpc.NewLedgerServiceHandler(node.Ledger(), options...)),
		gateway.Mounted(rpc.NewLaneServiceHandler(node.Lanes(), options...)),
		gateway.Mounted(rpc.NewErasureServiceHandler(node.Erasure(), options...)),
	)
}

// Control lists the services that the control plane offers to users.
func Control(
	s *controlserver.Server, registry rpc.RegistryServiceHandler, price string,
) []gateway.Mount {
	money, _ := costing.ParsePrice("", price) // already validated; 0 means no price
	options := gateway.HandlerOptions()
	return []gateway.Mount{
		gateway.Mounted(rpc.NewOrganizationServiceHandler(s.Organizations(), options...)),
		gateway.Mounted(rpc.NewTenantServiceHandler(s.Tenants(), options...)),
		gateway.Mounted(rpc.NewDeletionServiceHandler(s.Deletions(), options...)),
		gateway.Mounted(rpc.NewPlanServiceHandler(s.Plans(), options...)),
		gateway.Mounted(rpc.NewBudgetServiceHandler(s.Budgets(), options...)),
		gateway.Mounted(rpc.NewKeyServiceHandler(s.Keys(), options...)),
		gateway.Mounted(rpc.NewClusterServiceHandler(s.Cluster(), options...)),
		gateway.Mounted(rpc.NewCellServiceHandler(s.CellService(), options...)),
		gateway.Mounted(rpc.NewFleetServiceHandler(s.Fleet(), options...)),
		gateway.Mounted(rpc.NewPlacementServiceHandler(s.Placement(), options...)),
		gateway.Mounted(rpc.NewBackupServiceHandler(s.Backups(), options...)),
		gateway.Mounted(rpc.NewRestoreServiceHandler(s.Restores(), options...)),
		gateway.Mounted(rpc.NewMigrationServiceHandler(s.Migrations(), options...)),
		gateway.Mounted(rpc.NewAuditServiceHandler(s.Audit(), options...)),
		gateway.Mounted(rpc.NewContractServiceHandler(s.Contracts(money), options...)),
		gateway.Mounted(rpc.NewRegistryServiceHandler(registry, options...)),
	}
}

// Gateway adds the services that a gateway builds on top of others, and fills in their access to
// those.
func Gateway(
	services []gateway.Mount, ic incident.Config, sc search.Config,
) []gateway.Mount {
	api, options := gateway.Local{Handler: Mux(services)}, gateway.HandlerOptions()
	ic.API, sc.API = api, api
	sc.AsOperator, sc.AsScanner = gateway.AsOperator, gateway.AsScanner
	incidents := incident.New(ic)
	crossTenant := gateway.Mounted(rpc.NewCrossTenantServiceHandler(search.New(sc), options...))
	services = WithLocal(services, gateway.Mounted(rpc.NewIncidentServiceHandler(incidents, options...)))
	return WithLocal(services, crossTenant)
}

// WithLocal adds a service that the gateway serves itself, replacing any handler that forwards it.
func WithLocal(services []gateway.Mount, local gateway.Mount) []gateway.Mount {
	forwarded := func(m gateway.Mount) bool { return m.Path == local.Path }
	return append(slices.DeleteFunc(services, forwarded), local)
}

// Mux routes requests to the services.
func Mux(services []gateway.Mount) *http.ServeMux {
	mux := http.NewServeMux()
	for _, mount := range services {
		mux.Handle(mount.Path, mount.Handler)
	}
	return mux
}
