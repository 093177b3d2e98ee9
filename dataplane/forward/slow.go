package forward

import (
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// This file deals with leaders that are overloaded, and so miss probes for a few seconds.

// reportRestartsMax limits how often a report's wait for a leader starts again.
const reportRestartsMax = 2

// isReport reports whether the method is a read whose duration grows with the number of tenants.
func (m method) isReport() bool {
	return m.procedure == rpc.ContractServiceGetClusterCostProcedure ||
		m.procedure == rpc.HistoryServiceGetCostReportProcedure ||
		m.procedure == rpc.StatusServiceGetStatusProcedure
}

// Silent reports whether every agent that may lead a cell cannot be connected to, or has ignored
// probes for at least d. The empty name means the control plane. Agents are probed only while they
// have requests, so the result is meant for a caller that has one in flight.
func (f *Forwarder) Silent(name string, d time.Duration) bool {
	u, err := f.upstream(f.cfg.Routes(), cell.ID(name))
	if err != nil {
		return true
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	return !slices.ContainsFunc(u.replicas, func(r *replica) bool {
		mayLead := !r.gone && (r.status.Leader || r.statusAt.IsZero())
		heard := r.silentSince.IsZero() || time.Since(r.silentSince) < d
		return mayLead && heard && r.failures == 0
	})
}
