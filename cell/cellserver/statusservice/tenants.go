package statusservice

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/tenantpage"
)

// tenantScan selects the cell's part of a page of tenants, a few tenants per hold of the lock.
// Statistics and quotas are costly, so it reads them for every tenant only to sort by them.
type tenantScan struct {
	service   *Service
	query     *pb.TenantQuery
	ids       map[string]bool
	surveyed  *surveyResult
	selection *tenantpage.Selection
	// separatesSplit is set if the gateway can join the two rows of a split tenant.
	separatesSplit bool

	ranked   int              // the tenants that are done
	selected []*pb.TenantLoad // the rows that still lack the costly figures
}

// tenantsPart returns the cell's part of a page of tenants. surveyed may be nil.
func (s *Service) tenantsPart(
	ctx context.Context, req *pb.GetSituationRequest, surveyed *surveyResult,
) (*pb.TenantPage, error) {
	q := req.GetTenants()
	selection, err := tenantpage.Select(q)
	if err != nil {
		return nil, err
	}
	x := tenantScan{
		service: s, query: q, ids: map[string]bool{}, surveyed: surveyed, selection: selection,
		separatesSplit: req.GetSeparateSplitTenants(),
	}
	for _, id := range q.GetIds() {
		x.ids[id] = true
	}
	if err := s.replica.Scan(ctx, x.rank); err != nil {
		return nil, err
	}

	part := selection.Part()
	x.selected = slices.Concat(part.GetRows(), part.GetSplitRows())
	return part, s.replica.Scan(ctx, x.complete)
}

func (x *tenantScan) rank(v replica.View) (more bool, err error) {
	if v.Leader == nil {
		return false, replica.ErrNotLeading
	}
	m, row := v.Measures(), &pb.TenantLoad{}
	for work := 0; work < censusPiece && x.ranked < v.State.TenantCount(); work++ {
		t := v.State.TenantAt(x.ranked)
		x.ranked++
		if !x.matches(t) {
			continue
		}
		activity := x.describe(row, t, m)
		switch x.query.GetOrder() {
		case tenantpage.ByThroughput, tenantpage.ByWait, tenantpage.ByFailures:
			work += addLoad(row, m)
		case tenantpage.ByQuota:
			work += x.addQuota(row, t)
		}
		if x.separatesSplit && t.Split() {
			x.selection.AddSplit(row)
		} else {
			x.selection.Add(row, activity)
		}
		if cellserver.Elsewhere(t.Lane(cell.ClassInteractive)) {
			x.selection.Part().TotalSize-- // the other cell of a migration counts the tenant
		}
	}
	return x.ranked < v.State.TenantCount(), nil
}

// complete adds the costly figures to the selected rows.
func (x *tenantScan) complete(v replica.View) (more bool, err error) {
	for work := 0; work < censusPiece && len(x.selected) > 0; work++ {
		row := x.selected[0]
		x.selected = x.selected[1:]
		if t := v.State.Tenant(cell.TenantID(row.Tenant)); t != nil {
			work += addLoad(row, v.Measures())
			work += x.addQuota(row, t)
		}
	}
	return len(x.selected) > 0, nil
}

func (x *tenantScan) matches(t *engine.Tenant) bool {
	plan := tenancy.PlanID(x.query.GetPlan())
	if plan != "" && t.Policy.Plan != plan || len(x.ids) > 0 && !x.ids[string(t.Policy.Tenant)] {
		return false
	}
	return !cellserver.Elsewhere(t.Lane(cell.ClassInteractive)) ||
		!cellserver.Elsewhere(t.Lane(cell.ClassBatch))
}

// describe overwrites row with a tenant's cheap figures, and returns its recently started jobs.
func (x *tenantScan) describe(row *pb.TenantLoad, t *engine.Tenant, m *measure.Cell) int64 {
	id := string(t.Policy.Tenant)
	*row = pb.TenantLoad{
		Tenant: id, Plan: string(t.Policy.Plan), Cell: x.service.cfg.Cell,
		Problem: x.surveyed.problemOf(id), Paused: hasPause(t),
	}
	for _, class := range cell.Classes() {
		if l := t.Lane(class); !cellserver.Elsewhere(l) {
			row.Running += l.Count(engine.Leased)
			row.Backlog += l.Count(engine.Ready)
		}
	}
	if m == nil {
		return 0
	}
	status, started := m.StatusOf(t.Policy.Tenant)
	row.Status = [...]pb.TenantStatus{
		measure.Idle:        pb.TenantStatus_TENANT_STATUS_IDLE,
		measure.OnTime:      pb.TenantStatus_TENANT_STATUS_ON_TIME,
		measure.SelfDelayed: pb.TenantStatus_TENANT_STATUS_SELF_DELAYED,
		measure.Affected:    pb.TenantStatus_TENANT_STATUS_AFFECTED,
		measure.Flooding:    pb.TenantStatus_TENANT_STATUS_FLOODING,
	}[status]
	return started
}

// addLoad sets a row's statistics, and returns the work that this took.
func addLoad(row *pb.TenantLoad, m *measure.Cell) int {
	if m == nil {
		return 0
	}
	load, work := m.LoadOf(cell.TenantID(row.Tenant))
	row.Throughput, row.Failures = load.Throughput, load.Failures
	if load.Wait.Count() > 0 {
		row.WaitP95 = durationpb.New(load.Wait.Percentile(95))
	}
	return work
}

// addQuota sets the use of a row's fullest quota, and returns the work that this took.
func (x *tenantScan) addQuota(row *pb.TenantLoad, t *engine.Tenant) (work int) {
	if t.Policy.Quotas == "" {
		return 0
	}
	allowance := admit.NewAllowance(&t.Policy, x.service.cfg.Leader.Zones)
	allowance.Resume(x.service.replica.Now(), t.Usage, false)
	for _, s := range allowance.Standings() {
		if s.Quota == nil {
			continue
		}
		used := 1.0 // a quota of zero is always used up
		if s.Bound > 0 {
			used = float64(s.Used) / float64(s.Bound)
		}
		row.QuotaUsed = new(max(row.GetQuotaUsed(), used))
		work++
	}
	return work
}
