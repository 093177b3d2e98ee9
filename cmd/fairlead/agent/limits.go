package agent

import (
	"cmp"
	"log/slog"
	"sync/atomic"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/callback"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/leader"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/dataplane/cellstream"
	"github.com/fairlead/fairlead/dataplane/forward"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

// limitCell applies the operator's validated limits to a cell's configuration.
func limitCell(sc *cellserver.Config, l agentconfig.Limits) {
	limitJobs(sc, l.Jobs)
	limitCapacity(sc, l.Capacity)
	sc.Bulk = l.Bulk.Config()
	limitLinks(sc, l.Links)
	sc.Schedules = cellserver.ScheduleLimits(l.Schedule)
	sc.Leader.Measure = l.Measure.Config()
	sc.Leader.Shed, sc.Leader.SidelineJobsMax = l.Overload.Config(), l.Overload.SidelineJobsMax
	sc.DiskFreeMin = int64(l.Disk.DiskFreeMin)
}

func limitJobs(sc *cellserver.Config, j agentconfig.JobLimits) {
	sc.Admit = admit.Limits{
		PayloadBytesMax: int(j.PayloadBytesMax), ResultBytesMax: int(j.ResultBytesMax),
		AttemptsDefault: int32(j.AttemptsDefault), //nolint:gosec // validated: at most 100
		RetryDelayMin:   j.RetryDelayMin, RetryDelayMax: j.RetryDelayMax,
		ExecutionDefault: j.ExecutionDefault, RetentionDefault: j.RetentionDefault,
		FailedRetentionDefault: j.FailedRetentionDefault,
	}
	sc.Leader.SessionsMax, sc.Leader.TenantSessionsMax = j.SessionsMax, j.TenantSessionsMax
	sc.Leader.EntriesAheadMax, sc.Leader.OperationsMax = j.EntriesAheadMax, j.OperationsMax
	sc.Leader.TimeoutGrace, sc.Leader.YieldAfter = j.TimeoutGrace, j.YieldAfter
	sc.Leader.CheckpointBytesPerSecond = int64(j.CheckpointRateMax)
	sc.Leader.LogBytesMax, sc.Leader.LogBytesPerSecond = int(j.LogBytesMax), int64(j.LogRateMax)
	sc.Leader.ThrottleMax = j.ThrottleMax
	sc.Leader.Limits.ErrorBytesMax = int(j.ErrorBytesMax)
	sc.Leader.Limits.CrashesMax = int32(j.CrashesMax) //nolint:gosec // validated: at most 100
}

func limitCapacity(sc *cellserver.Config, r agentconfig.CapacityLimits) {
	sc.Leader.Capacity = leader.Capacity{
		LiveBytesMax: int64(r.BacklogBytesMax), KeyRecordsMax: r.KeyRecordsMax,
		FinishedJobsMax: r.EndedJobsMax, FinishedBytesMax: int64(r.EndedBytesMax),
		FinishedCellBytesMax: int64(r.CellEndedBytesMax),
	}
	sc.Leader.Limits.LiveJobsMax, sc.Leader.Limits.KeyWindow = r.BacklogJobsMax, r.KeyWindow
	sc.Leader.RetryKeyWindow = r.RetryKeyWindow
}

// admission holds the limiters of a process's admission control, which its roles share.
type admission struct {
	rates      *gateway.Rates
	decoder    *gateway.Decoder
	pacer      *gateway.Pacer
	terms      *termSource
	rejections *gateway.Refusals // counts requests rejected by these limiters or the gateway
}

// attach connects admission control to a cell in the same process. The cell supplies the tenants'
// own limits, and counts rejected calls in their usage.
func (a admission) attach(server *cellnode.Node) {
	a.terms.set(server.Terms)
	server.OnErase(func(id cell.TenantID) {
		a.forget(func(tenant cell.TenantID) bool { return tenant == id })
	})
	a.rates.AskAboutKeys(server.RefusesKey)
	a.rates.CountHits(func(tenant cell.TenantID, limit string, observed bool, n int64) {
		action := admit.Refused
		if observed {
			action = admit.Observed
		}
		server.Hit(tenant, limit, action, n)
	})
}

// services returns the handler for the streamed calls to a cell in the same process.
func (a admission) services(server *cellnode.Node) *gateway.Services {
	return gateway.NewServices(server.Jobs(), server.Workers(), a.decoder, a.pacer)
}

// termSource supplies the tenants' own limits. Until a role sets it, no tenant has any.
type termSource struct {
	lookup atomic.Pointer[func(cell.TenantID) tenancy.Terms]
}

func (s *termSource) set(of func(cell.TenantID) tenancy.Terms) { s.lookup.Store(&of) }

func (s *termSource) get(tenant cell.TenantID) tenancy.Terms {
	if of := s.lookup.Load(); of != nil {
		return (*of)(tenant)
	}
	return tenancy.Terms{}
}

// newAdmission builds the limiters from the operator's validated limits. role is reported as the
// source of their rejections.
func newAdmission(
	role string, d agentconfig.GatewayLimits, m memoryBudget, logger *slog.Logger,
) (admission, error) {
	terms, rejections := &termSource{}, gateway.NewRefusals(role)
	rates, err := gateway.NewRates(d.RequestRate, d.RequestBurst, terms.get)
	if err != nil {
		return admission{}, err
	}
	decoder, err := gateway.NewDecoder(gateway.DecoderConfig{
		BytesMax: cmp.Or(int64(d.DecodingBytesMax), m.decoding()), Terms: terms.get, Rates: rates, Log: logger,
		Refusals: rejections,
	})
	pacer := gateway.NewPacer(gateway.PacerConfig{
		LightRate: int64(d.LightRate), LightLatency: d.LightLatency, Refusals: rejections, Log: logger,
	})
	return admission{rates, decoder, pacer, terms, rejections}, err
}

// gatewayConfig builds a gateway's configuration from the operator's limits.
func gatewayConfig(d agentconfig.GatewayLimits, a admission, logger *slog.Logger) (gateway.Config, error) {
	proxies, err := gateway.ParseProxies(d.TrustedProxies)
	return gateway.Config{
		RequestsPerKeyMax: d.RequestsPerKeyMax, RequestsPerPlatformKeyMax: d.RequestsPerPlatformKeyMax,
		ConnectionsMax: d.ConnectionsMax, ConnectionsPerIPMax: d.ConnectionsPerAddressMax,
		Proxies: proxies, BadKeysPerAddressRate: d.BadKeysPerAddressRate, Rates: a.rates, Log: logger,
		Refusals:    a.rejections,
		RefusalRate: d.RefusalRate, StreamCallsMax: d.StreamCallsMax,
	}, err
}

// limitForwarder applies the operator's limits to a forwarder's configuration.
func limitForwarder(fc *forward.Config, d agentconfig.GatewayLimits, a admission) {
	fc.Decoder, fc.Refusals, fc.Rates = a.decoder, a.rejections, a.rates
	fc.InFlightPerCellMax, fc.InFlightPerTenantMax = d.InFlightPerCellMax, d.InFlightPerTenantMax
	fc.ParkedPerCellMax, fc.BytesPerCellMax = d.ParkedPerCellMax, int64(d.BufferedBytesPerCellMax)
	fc.Stream = cellstream.Limits{
		BytesMax: int64(d.CellStreamBytesMax), TenantBytesMax: int64(d.CellStreamTenantBytesMax),
		BodyBytesMax: int64(d.CellStreamBodyBytesMax),
	}
	fc.WaitingMax, fc.WaitingPerTenantMax = d.WaitingRequestsMax, d.WaitingRequestsMax/8
	fc.WaitingBytesMax, fc.WaitingBytesPerTenantMax = int64(d.WaitingBytesMax), int64(d.WaitingBytesMax)/4
}

// forget clears what admission control remembers of deleted tenants.
func (a admission) forget(gone func(cell.TenantID) bool) {
	a.rates.Forget(gone)
	a.rejections.Forget(gone)
}

func limitLinks(sc *cellserver.Config, l agentconfig.LinkLimits) {
	allow, _ := callback.ParseNetworks(l.CallbackAllowNetworks) // both were validated
	deny, _ := callback.ParseNetworks(l.CallbackDenyNetworks)
	sc.Leader.Links = leader.LinkLimits{
		BatchesMax: l.BatchesMax, CallbacksWaitingMax: l.CallbacksWaitingMax,
	}
	sc.Links = cellserver.LinkConfig{
		AfterMax: l.AfterMax, AttemptsMax: int32(l.CallbackAttemptsMax), //nolint:gosec // at most 100
		Post: callback.Config{
			Guard: callback.Guard{Allow: allow, Deny: deny}, Timeout: l.CallbackTimeout,
		},
		ReceiverPostsMax: l.CallbackPostsPerReceiverMax, TenantPostsMax: l.CallbackPostsPerTenantMax,
		PostsMax: l.CallbackPostsMax,
	}
}
