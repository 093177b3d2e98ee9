package console

import (
	"cmp"
	"slices"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/tenantpage"
)

// A tenantTable lists tenants with their load. The overview shows its first rows.
type tenantTable struct {
	Columns []tenantColumn
	Rows    []tenantRow
}

type tenantColumn struct {
	Title, URL string
	Numeric    bool
	Sorted     string // the value of aria-sort, if the table is sorted by this column
}

type tenantRow struct {
	*pb.TenantLoad
	Name             string // its display name, if that is known
	Unknown          bool   // no cell reported the tenant
	Split            bool   // a migration gives the tenant a second row
	Tone             tone
	State, Note      string
	PerMinute, Quota string
	BacklogBar       *bar // nil if no tenant in the table has a backlog
}

// tenantTableOf links each column to the list in its order, with the filter's names and values.
func tenantTableOf(page *pb.TenantPage, order string, filter ...string) (t tenantTable) {
	const up, down = "ascending", "descending"
	for _, c := range []struct{ title, order, direction string }{
		{"Tenant", tenantpage.ByTenant, up},
		{"Status", tenantpage.ByStatus, down},
		{"Plan", tenantpage.ByPlan, up},
		{"Cell", tenantpage.ByCell, up},
		{"Running", tenantpage.ByRunning, down},
		{"Backlog", tenantpage.ByBacklog, down},
		{"Throughput", tenantpage.ByThroughput, down},
		{"p95 wait", tenantpage.ByWait, down},
		{"Failures", tenantpage.ByFailures, down},
		{"Quota use", tenantpage.ByQuota, down},
	} {
		column := tenantColumn{
			Title: c.title, URL: href("tenants", append([]string{"order", c.order}, filter...)...),
			Numeric: c.direction == down && c.order != tenantpage.ByStatus,
		}
		if c.order == cmp.Or(order, tenantpage.ByStatus) {
			column.Sorted = c.direction
		}
		t.Columns = append(t.Columns, column)
	}

	var largest int64
	for _, load := range page.GetRows() {
		largest = max(largest, load.GetBacklog())
	}

	for _, load := range page.GetRows() {
		row := tenantRowOf(load)
		row.BacklogBar = backlogBar(load, largest)
		row.Split = slices.ContainsFunc(page.GetRows(), func(other *pb.TenantLoad) bool {
			return other != load && other.GetTenant() == load.GetTenant()
		})
		t.Rows = append(t.Rows, row)
	}
	return t
}

// backlogBar compares a tenant's backlog with the largest. A flood has its color from the charts.
func backlogBar(load *pb.TenantLoad, largest int64) *bar {
	if largest <= 0 {
		return nil
	}

	fill := fillOwn
	if load.GetStatus() == pb.TenantStatus_TENANT_STATUS_FLOODING {
		fill = "flood0"
	}
	return new(bar{whole: float64(largest)}.fill(fill, 0, float64(load.GetBacklog())))
}

func tenantRowOf(load *pb.TenantLoad) tenantRow {
	r := tenantRow{TenantLoad: load, State: "unknown", Note: problem.Title(load.GetProblem())}
	switch load.GetStatus() {
	case pb.TenantStatus_TENANT_STATUS_FLOODING:
		r.Tone, r.State = toneWarn, "flooding"
	case pb.TenantStatus_TENANT_STATUS_AFFECTED:
		r.Tone, r.State = toneBad, "affected"
	case pb.TenantStatus_TENANT_STATUS_SELF_DELAYED:
		r.State = "self-delayed"
	case pb.TenantStatus_TENANT_STATUS_ON_TIME:
		r.Tone, r.State = toneGood, "on time"
	case pb.TenantStatus_TENANT_STATUS_IDLE:
		r.State = "idle"
	case pb.TenantStatus_TENANT_STATUS_UNSPECIFIED:
	}

	if r.Note != "" && load.GetStatus() < pb.TenantStatus_TENANT_STATUS_AFFECTED {
		r.Tone, r.State, r.Note = toneWarn, r.Note, ""
	}
	if load.GetStatus() != pb.TenantStatus_TENANT_STATUS_UNSPECIFIED {
		r.PerMinute = amount(60 * load.GetThroughput())
	}

	if load.QuotaUsed != nil {
		const permille = 1000
		r.Quota = percent(int64(permille*load.GetQuotaUsed()), permille)
	}
	return r
}
