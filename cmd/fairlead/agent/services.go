package agent

import (
	"net/http"

	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/dataplane/gateway"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// cellServices lists the services that a cell offers to users.
func cellServices(s *cellnode.Node) []gateway.Mount {
	options := gateway.HandlerOptions()
	return []gateway.Mount{
		gateway.Mounted(rpc.NewJobServiceHandler(s.Jobs(), options...)),
		gateway.Mounted(rpc.NewBulkServiceHandler(s.Bulks(), options...)),
		gateway.Mounted(rpc.NewCellScanServiceHandler(s.Scans(), options...)),
		gateway.Mounted(rpc.NewBatchServiceHandler(s.Batches(), options...)),
		gateway.Mounted(rpc.NewScheduleServiceHandler(s.Schedules(), options...)),
		gateway.Mounted(rpc.NewWorkerServiceHandler(s.Workers(), options...)),
		gateway.Mounted(rpc.NewStatusServiceHandler(s.Status(), options...)),
		gateway.Mounted(rpc.NewMeasureServiceHandler(s.Measures(), options...)),
		gateway.Mounted(rpc.NewUsageServiceHandler(s.Usage(), options...)),
		gateway.Mounted(rpc.NewSituationServiceHandler(s.Situation(), options...)),
		gateway.Mounted(rpc.NewHistoryServiceHandler(s.History(), options...)),
	}
}

// controlServices lists the services that the control plane offers to users.
func controlServices(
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

func muxOf(services []gateway.Mount) *http.ServeMux {
	mux := http.NewServeMux()
	for _, s := range services {
		mux.Handle(s.Path, s.Handler)
	}
	return mux
}
