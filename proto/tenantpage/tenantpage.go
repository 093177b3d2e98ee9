// Package tenantpage sorts and pages the list of tenants' loads. Each cell selects its part of a
// page with a [Selection], and a gateway joins the parts with [Selection.Merge].
//
// The package has no I/O and no clock.
package tenantpage

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The values of TenantQuery.order.
const (
	ByStatus     = "status"
	ByTenant     = "tenant"
	ByPlan       = "plan"
	ByCell       = "cell"
	ByRunning    = "running"
	ByBacklog    = "backlog"
	ByThroughput = "throughput"
	ByWait       = "wait"
	ByFailures   = "failures"
	ByQuota      = "quota"
)

// Orders returns all values of TenantQuery.order.
func Orders() []string {
	return []string{
		ByStatus, ByTenant, ByPlan, ByCell, ByRunning, ByBacklog, ByThroughput, ByWait, ByFailures,
		ByQuota,
	}
}

// A Selection keeps the first rows of one page, and one more if there is another page.
type Selection struct {
	order string
	size  int
	after string
	page  pb.TenantPage

	position, token []byte // reused for every row
}

// Select returns an empty selection for a query, or an error that names the invalid field.
func Select(q *pb.TenantQuery) (*Selection, error) {
	s := &Selection{order: cmp.Or(q.GetOrder(), ByStatus), after: q.GetPageToken()}
	after, err := hex.DecodeString(s.after)
	switch {
	case !slices.Contains(Orders(), s.order):
		return nil, cell.Invalidf("tenants.order", "use one of "+strings.Join(Orders(), ", "),
			"is %.40q, which is not an order", s.order)
	case err != nil, s.after != "" && !strings.HasPrefix(string(after), s.order):
		return nil, cell.Invalidf("tenants.page_token",
			"pass the previous page's next_page_token, or none", "does not belong to this list")
	case len(q.GetIds()) > admit.PageMax:
		return nil, cell.Invalidf("tenants.ids", "ask for fewer tenants at a time",
			"has more than %d entries", admit.PageMax)
	}

	s.size, err = admit.Page("tenants.page_size", q.GetPageSize())
	return s, err
}

// Add counts a row, and keeps a copy if it belongs on the page. Among rows with equal figures,
// those with more activity come first.
func (s *Selection) Add(row *pb.TenantLoad, activity int64) {
	s.page.TotalSize++
	s.position = appendPosition(s.position[:0], s.order, row, activity)
	s.token = hex.AppendEncode(s.token[:0], s.position)
	rows := s.page.Rows
	if string(s.token) <= s.after ||
		(len(rows) > s.size && string(s.token) >= rows[s.size].PageToken) {
		return
	}
	row = proto.CloneOf(row)
	row.PageToken = string(s.token)
	i, _ := slices.BinarySearchFunc(rows, row, compare)
	s.page.Rows = slices.Insert(rows[:min(len(rows), s.size)], i, row)
}

// AddSplit counts and keeps the row of a tenant whose other class is in another cell. Only
// [Selection.Merge] can tell on which page it belongs.
func (s *Selection) AddSplit(row *pb.TenantLoad) {
	s.page.TotalSize++
	s.page.SplitRows = append(s.page.SplitRows, proto.CloneOf(row))
}

// Part returns the selected rows.
func (s *Selection) Part() *pb.TenantPage { return &s.page }

// Merge joins the cells' parts into one page, with one row for each tenant.
func (s *Selection) Merge(cells []*pb.GetSituationResponse) *pb.TenantPage {
	page := &pb.TenantPage{}
	var split []*pb.TenantLoad
	for _, c := range cells {
		if c.GetTenants() == nil {
			page.MissingCells = append(page.MissingCells, c.GetCell().GetCell())
		}
		page.Rows = append(page.Rows, c.GetTenants().GetRows()...)
		page.TotalSize += c.GetTenants().GetTotalSize()
		split = append(split, c.GetTenants().GetSplitRows()...)
	}

	for _, row := range joinTenants(split) {
		row.PageToken = hex.EncodeToString(appendPosition(nil, s.order, row, 0))
		if row.PageToken > s.after {
			page.Rows = append(page.Rows, row)
		}
	}

	slices.SortFunc(page.Rows, compare)
	if len(page.Rows) > s.size {
		page.Rows = page.Rows[:s.size]
		page.NextPageToken = page.Rows[s.size-1].PageToken
	}

	// A tenant may have switched between two cells' answers.
	page.Rows = joinTenants(page.Rows)
	return page
}

// joinTenants adds each tenant's later rows to its first one.
func joinTenants(rows []*pb.TenantLoad) (joined []*pb.TenantLoad) {
	positions := make(map[string]int, len(rows))
	for _, row := range rows {
		if i, ok := positions[row.Tenant]; ok {
			joined[i] = join(joined[i], row)
			continue
		}
		positions[row.Tenant] = len(joined)
		joined = append(joined, row)
	}
	return joined
}

// join returns the sum of two cells' rows for one tenant.
func join(a, b *pb.TenantLoad) *pb.TenantLoad {
	sum := proto.CloneOf(a)
	if b.Running+b.Backlog > a.Running+a.Backlog {
		sum.Cell = b.Cell
	}

	sum.Running += b.Running
	sum.Backlog += b.Backlog
	sum.Throughput += b.Throughput
	sum.Failures += b.Failures

	sum.Status = max(a.Status, b.Status)
	sum.Problem = cmp.Or(a.Problem, b.Problem)
	sum.Paused = a.Paused || b.Paused
	if a.WaitP95 == nil || b.WaitP95.AsDuration() > a.WaitP95.AsDuration() {
		sum.WaitP95 = b.WaitP95
	}
	if a.QuotaUsed == nil || b.GetQuotaUsed() > a.GetQuotaUsed() {
		sum.QuotaUsed = b.QuotaUsed
	}
	return sum
}

func compare(a, b *pb.TenantLoad) int { return strings.Compare(a.PageToken, b.PageToken) }

// appendPosition appends a key whose byte order is the order of the list.
func appendPosition(b []byte, order string, row *pb.TenantLoad, activity int64) []byte {
	ascending := func(name string) { b = append(append(b, name...), 0) }
	descending := func(figures ...float64) {
		for _, x := range figures {
			b = binary.BigEndian.AppendUint64(b, ^math.Float64bits(max(0, x)))
		}
	}
	ascending(order)

	switch order {
	case ByTenant:
	case ByPlan:
		ascending(cmp.Or(row.Plan, "\xff")) // tenants without a plan come last
	case ByCell:
		ascending(row.Cell)
	default:
		descending(figure(order, row), float64(row.Backlog+activity))
	}

	ascending(row.Tenant)
	ascending(row.Cell)
	return b
}

// figure returns the number by which a row is ranked.
func figure(order string, row *pb.TenantLoad) float64 {
	switch order {
	case ByRunning:
		return float64(row.Running)
	case ByBacklog:
		return float64(row.Backlog)
	case ByThroughput:
		return row.Throughput
	case ByWait:
		return row.WaitP95.AsDuration().Seconds()
	case ByFailures:
		return float64(row.Failures)
	case ByQuota:
		if row.QuotaUsed == nil {
			return 0
		}
		return 1 + row.GetQuotaUsed()
	}

	if row.Problem != pb.ProblemKind_PROBLEM_KIND_UNSPECIFIED {
		return float64(max(row.Status, pb.TenantStatus_TENANT_STATUS_SELF_DELAYED))
	}
	return float64(row.Status)
}
