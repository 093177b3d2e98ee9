package tenantpage

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// pageOf returns one page of 60 tenants in three cells.
func pageOf(t *testing.T, q *pb.TenantQuery) *pb.TenantPage {
	var cells []*pb.GetSituationResponse
	for c := range int64(3) {
		s, err := Select(q)
		if err != nil {
			t.Fatal(err)
		}
		for i := c; i < 60; i += 3 {
			s.Add(&pb.TenantLoad{
				Tenant: fmt.Sprint("t", i), Cell: fmt.Sprint("c", c), Plan: fmt.Sprint("p", i%4),
				Status: pb.TenantStatus(i % 6), Running: i % 5, Backlog: i % 7 * 300,
				Failures: i % 8, Throughput: float64(i%9) / 4, QuotaUsed: new(float64(i%11) / 10),
				WaitP95: durationpb.New(time.Duration(i%13) * time.Millisecond),
			}, i%2)
		}
		cells = append(cells, &pb.GetSituationResponse{Tenants: s.Part()})
	}
	s, _ := Select(q)
	return s.Merge(append(cells, &pb.GetSituationResponse{Cell: &pb.CellOverview{Cell: "down"}}))
}

func TestPagesListEveryTenantOnceAndInOrder(t *testing.T) {
	type row = *pb.TenantLoad
	orders := map[string]func(a, b row) int{
		ByTenant:     func(a, b row) int { return cmp.Compare(a.Tenant, b.Tenant) },
		ByPlan:       func(a, b row) int { return cmp.Compare(a.Plan, b.Plan) },
		ByCell:       func(a, b row) int { return cmp.Compare(a.Cell, b.Cell) },
		ByStatus:     func(a, b row) int { return cmp.Compare(b.Status, a.Status) },
		ByRunning:    func(a, b row) int { return cmp.Compare(b.Running, a.Running) },
		ByBacklog:    func(a, b row) int { return cmp.Compare(b.Backlog, a.Backlog) },
		ByThroughput: func(a, b row) int { return cmp.Compare(b.Throughput, a.Throughput) },
		ByWait:       func(a, b row) int { return cmp.Compare(b.WaitP95.Nanos, a.WaitP95.Nanos) },
		ByFailures:   func(a, b row) int { return cmp.Compare(b.Failures, a.Failures) },
		ByQuota:      func(a, b row) int { return cmp.Compare(*b.QuotaUsed, *a.QuotaUsed) },
	}
	for _, order := range Orders() {
		q, seen := &pb.TenantQuery{Order: order, PageSize: 7}, map[string]bool{}
		var rows []row
		for more := true; more; more = q.PageToken != "" {
			page := pageOf(t, q)
			if page.TotalSize != 60 || len(page.Rows) > 7 || len(page.MissingCells) != 1 {
				t.Fatalf("by %s: %v", order, page)
			}
			rows, q.PageToken = append(rows, page.Rows...), page.NextPageToken
		}
		for _, r := range rows {
			seen[r.Tenant] = true
		}
		if len(rows) != 60 || len(seen) != 60 || !slices.IsSortedFunc(rows, orders[order]) {
			t.Errorf("by %s: %v", order, rows)
		}
	}
}

func TestBadQueriesNameTheField(t *testing.T) {
	for field, q := range map[string]*pb.TenantQuery{
		"order":      {Order: "size"},
		"page_size":  {PageSize: -1},
		"ids":        {Ids: make([]string, 501)},
		"page_token": {Order: ByPlan, PageToken: hex.EncodeToString([]byte(ByWait))},
	} {
		if _, err := Select(q); err == nil || !strings.Contains(err.Error(), "tenants."+field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}

// A tenant has one class in each cell, and the two rows would be on different pages.
func TestSplitTenantIsListedOnce(t *testing.T) {
	q := &pb.TenantQuery{Order: ByBacklog, PageSize: 1}
	var listed []string
	for more := true; more; more = q.PageToken != "" {
		a, _ := Select(q)
		a.Add(&pb.TenantLoad{Tenant: "globex", Cell: "a", Backlog: 50}, 0)
		a.Add(&pb.TenantLoad{Tenant: "initech", Cell: "a", Backlog: 20}, 0)
		a.AddSplit(&pb.TenantLoad{Tenant: "acme", Cell: "a", Backlog: 10})
		b, _ := Select(q)
		b.AddSplit(&pb.TenantLoad{Tenant: "acme", Cell: "b", Backlog: 30})

		page := a.Merge([]*pb.GetSituationResponse{{Tenants: a.Part()}, {Tenants: b.Part()}})
		for _, row := range page.Rows {
			listed = append(listed, fmt.Sprint(row.Tenant, " ", row.Cell, " ", row.Backlog))
		}
		q.PageToken = page.NextPageToken
	}

	if want := []string{"globex a 50", "acme b 40", "initech a 20"}; !slices.Equal(listed, want) {
		t.Errorf("got %q, want %q", listed, want)
	}
}

func TestRowsOfATenantInTwoCellsAreJoined(t *testing.T) {
	s, _ := Select(&pb.TenantQuery{})
	part := &pb.TenantPage{Rows: []*pb.TenantLoad{{Tenant: "acme", Running: 2}}}
	page := s.Merge([]*pb.GetSituationResponse{{Tenants: part}, {Tenants: part}})
	if len(page.Rows) != 1 || page.Rows[0].Running != 4 {
		t.Errorf("got %v, want one row with 4 running jobs", page)
	}
}
