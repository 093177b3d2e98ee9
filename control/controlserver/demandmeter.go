package controlserver

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A cell is measured six times a minute, and each hour's 95th percentile is computed from the
// minutes. If hours are configured to be short, a cell is measured at most twice a second, because
// over an interval shorter than a job, jobs that start together overstate the demand. It is still
// measured at least eight times an hour, so that one measurement may be lost (see
// [placement.MeterGaps]).
const (
	measuresPerHour    = 6 * placement.MeterWindows
	measuresPerHourMin = 2 * placement.MeterGaps
	measureIntervalMin = 500 * time.Millisecond
)

// measureInterval returns the time between two measurements of a cell.
func measureInterval(hour placement.HourLength) time.Duration {
	return max(hour.Length()/measuresPerHour, min(measureIntervalMin, hour.Length()/measuresPerHourMin))
}

// demandMeter records the hourly demand of tenants, which placement depends on.
type demandMeter struct{ server *Server }

// measure reads the usage of the cell's tenants and records any hours that this completes. Only
// tenants assigned to the cell count, because the remains of a tenant that moved away do not
// reflect its demand.
func (x demandMeter) measure(ctx context.Context, l *cellLink) {
	if !x.server.topology.hasAgents() || !serves(x.server.machine.View(), l.cell) {
		return
	}
	completed := make(map[int64][]command.TenantSample)
	seen := make(map[cell.TenantID]*placement.Meter, len(l.meters))
	view := x.server.machine.View()
	hosted := view.TenantsIn(l.cell) // one scan is cheaper than a lookup per tenant
	var busy []cell.TenantID
	err := l.client.measure(ctx, func(at cell.Instant, use *pb.TenantUse) {
		i, ok := slices.BinarySearch(hosted, cell.TenantID(use.GetTenant()))
		if !ok {
			return
		}
		id := hosted[i] // shares the state's string with the map of meters
		m := l.meters[id]
		if d, deleted := view.Deletion(id); m == nil || deleted && d.Finished >= l.metered {
			m = &placement.Meter{Hour: x.server.cfg.Reconcile.Placement.Hour}
		}
		seen[id] = m
		if use.GetJobs() > 0 {
			busy = append(busy, id)
		}
		for _, h := range m.Observe(at, readingOf(use)) {
			completed[h.Hour] = append(completed[h.Hour], command.TenantSample{Tenant: id, Sample: h.Sample})
		}
	})
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		l.log.WarnContext(ctx, "cannot read tenant usage from the cell", "error", err)
	default:
		l.meters, l.metered = seen, view.Clock()+1 // drops the tenants that have left
		l.busy = busy
	}
	for _, hour := range slices.Sorted(maps.Keys(completed)) {
		x.recordHour(ctx, l, hour, completed[hour])
	}
}

// readingOf prefers slot time to charges. A job is charged its whole estimate when it starts, which
// makes one long job look like a burst of many slots.
func readingOf(use *pb.TenantUse) placement.Reading {
	r := placement.Reading{
		Charged: use.GetChargedInteractive() + use.GetChargedBatch(), Jobs: use.GetJobs(),
		Bytes: use.GetBytes(), Limited: use.GetLimited(),
	}
	if use.SlotTime != nil {
		r.Charged, r.Elapsed = use.GetSlotTime(), true
	}
	return r
}

// recordHour commits samples, which are sorted by tenant because the cell reports them in that
// order. If an hour is lost, the same hour of the next day replaces it.
func (x demandMeter) recordHour(ctx context.Context, l *cellLink, hour int64, samples []command.TenantSample) {
	for chunk := range slices.Chunk(samples, command.SamplesMax) {
		_, err := x.server.proposeInternal(ctx, command.RecordDemand{
			Cell: l.cell, Hour: hour, Samples: chunk, Time: x.server.instant(),
		})
		if err != nil {
			l.log.WarnContext(ctx, "cannot record tenant usage", "hour", hour, "error", err)
			return
		}
	}
	if isFarAhead(x.server.machine.View().Profile(samples[0].Tenant), hour) {
		l.log.ErrorContext(ctx, "recorded demand has another agent.demand-hour; new measurements are ignored",
			"hour", hour, "remedy", "give every control agent the agent.demand-hour that the "+
				"cluster started with")
	}
}

// isFarAhead reports whether a profile has hours so much later than hour that hour was not
// recorded. No clock is that wrong, so the hours must have had a different length.
func isFarAhead(p placement.Profile, hour int64) bool {
	return slices.ContainsFunc(p.Hours[:], func(h placement.HourSample) bool {
		return h.Hour-hour > placement.ProfileHoursMax
	})
}
