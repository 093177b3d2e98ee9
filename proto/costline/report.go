package costline

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	costPeriodDefault = 24 * time.Hour
	// costPageLines keeps a page below a megabyte.
	costPageLines = 2000
	// pagedReportsMax limits the reports that are kept for paging. The oldest is dropped.
	pagedReportsMax = 4
)

// Query is a valid request for a cost report.
type Query struct {
	From, To               cell.Instant
	Price                  costing.Money
	Rule                   costing.Rule
	byOrganization, byPlan bool
}

// Parse validates a request.
func Parse(now cell.Instant, req *pb.GetCostReportRequest) (Query, error) {
	price := costing.Money(req.GetSlotHourMicros())
	rule, ruleErr := costRuleOf(req.GetRule())
	from, to, err := costPeriod(now, req)
	if err := cmp.Or(costing.CheckPrice("slot_hour_micros", price), ruleErr, err); err != nil {
		return Query{}, err
	}
	if req.GetByPlan() && req.GetByOrganization() {
		return Query{}, cell.Invalidf("by_plan", "set only one", "is set together with by_organization")
	}
	return Query{from, to, price, rule, req.GetByOrganization(), req.GetByPlan()}, nil
}

// Response returns a report without lines and cells.
func (q Query) Response() *pb.GetCostReportResponse {
	return &pb.GetCostReportResponse{
		From: wire.Time(q.From), To: wire.Time(q.To), Rule: RuleMessage(q.Rule),
		SlotHourMicros: int64(q.Price),
	}
}

// Tenant is a tenant as it is now.
type Tenant struct {
	Plan       tenancy.PlanID
	Generation cell.Epoch // see [costing.Payer]
}

// Tenants has the tenants of a report that still exist.
type Tenants map[cell.TenantID]Tenant

// Lines converts a report's lines, and gives them the names by which [Merge] groups them.
//
// Only the latest tenant with an id has that id as its name. A program that bills by name then
// never charges a customer for an earlier one.
func (q Query) Lines(priced []costing.Line, present Tenants) (lines []*pb.CostLine) {
	latest := map[cell.TenantID]cell.Epoch{}
	for i := range priced {
		if p := &priced[i].Payer; p.Generation > latest[p.Tenant] {
			latest[p.Tenant] = p.Generation
		}
	}

	for i := range priced {
		p, l := &priced[i].Payer, costLineTo(&priced[i], q.Rule)
		t, exists := present[p.Tenant]
		if !exists {
			t.Generation = latest[p.Tenant]
		}

		recorded := p.Plan != ""
		switch {
		case p.Tenant == "":
		case q.byPlan:
			l.Tenant, l.Organization, l.Plan = "", "", string(cmp.Or(p.Plan, t.Plan, tenancy.NoPlan))
		case q.byOrganization && p.Organization != "":
			l.Tenant = ""
		case recorded && p.Generation < t.Generation:
			l.Tenant = fmt.Sprintf("%s (deleted generation %d)", p.Tenant, p.Generation)
		default:
			l.Plan = string(t.Plan)
		}
		lines = append(lines, l)
	}
	return lines
}

// costPeriod returns the whole hours that a request overlaps, up to now.
func costPeriod(now cell.Instant, req *pb.GetCostReportRequest) (from, to cell.Instant, err error) {
	if from, err = wire.ParseTime("from", req.GetFrom()); err != nil {
		return 0, 0, err
	}
	if to, err = wire.ParseTime("to", req.GetTo()); err != nil {
		return 0, 0, err
	}

	to = min(cmp.Or(to, now), now)
	from = cmp.Or(from, to.Add(-costPeriodDefault))
	if from >= to {
		return 0, 0, cell.Invalidf("from", "give an earlier time",
			"is not before the period's end, %s", to.Time().Format(time.RFC3339))
	}

	const hour = cell.Instant(time.Hour)
	return from / hour * hour, min((to+hour-1)/hour*hour, now), nil
}

func costRuleOf(r pb.CostRule) (costing.Rule, error) {
	if r < 0 || r > pb.CostRule_COST_RULE_EQUAL {
		return 0, cell.Invalidf("rule",
			"use COST_RULE_USAGE, COST_RULE_RESERVATION or COST_RULE_EQUAL", "%d is not a rule", r)
	}
	return costing.Rule(max(0, r-1)), nil
}

// RuleMessage converts a rule.
func RuleMessage(r costing.Rule) pb.CostRule { return pb.CostRule(r + 1) }

func costLineTo(l *costing.Line, rule costing.Rule) *pb.CostLine {
	return &pb.CostLine{
		Tenant: string(l.Tenant), Organization: string(l.Organization),
		DirectMicros: int64(l.Direct), RetriedMicros: int64(l.Retried),
		ReservedMicros: int64(l.Reserved), SharedMicros: int64(l.Shared[rule]),
		UsedSlotHours: l.Used.Hours(), Jobs: l.Jobs, OnTimeJobs: l.OnTime,

		TotalMicros:              int64(l.Total(rule)),
		TotalByUsageMicros:       int64(l.Total(costing.RuleUsage)),
		TotalByReservationMicros: int64(l.Total(costing.RuleReservation)),
		TotalByEqualMicros:       int64(l.Total(costing.RuleEqual)),
	}
}

// Pages keeps long reports while they are read, so that their pages add up to one total.
type Pages struct {
	mu   sync.Mutex
	kept []pagedReport
}

type pagedReport struct {
	id    string
	head  *pb.GetCostReportResponse // without lines
	lines []*pb.CostLine
}

// First returns the first page of a report.
func (p *Pages) First(whole *pb.GetCostReportResponse) *pb.GetCostReportResponse {
	if len(whole.Lines) <= costPageLines {
		return whole
	}
	r := pagedReport{id: rand.Text(), head: whole, lines: whole.Lines}
	whole.Lines = nil
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kept = append(slices.Delete(p.kept, 0, max(0, len(p.kept)+1-pagedReportsMax)), r)
	return r.page(0)
}

// Next returns a later page.
func (p *Pages) Next(token string) (*pb.GetCostReportResponse, error) {
	id, number, _ := strings.Cut(token, ".")
	offset, err := strconv.Atoi(number)
	p.mu.Lock()
	defer p.mu.Unlock()

	i := slices.IndexFunc(p.kept, func(r pagedReport) bool { return r.id == id })
	if err != nil || i < 0 || offset < 0 || offset >= len(p.kept[i].lines) {
		return nil, cell.Invalidf("page_token", "start again",
			"refers to a report that has expired")
	}

	page := p.kept[i].page(offset)
	if page.NextPageToken == "" {
		p.kept = slices.Delete(p.kept, i, i+1)
	}
	return page, nil
}

func (r pagedReport) page(offset int) *pb.GetCostReportResponse {
	page, end := proto.CloneOf(r.head), min(offset+costPageLines, len(r.lines))
	page.Lines = r.lines[offset:end]
	if end < len(r.lines) {
		page.NextPageToken = r.id + "." + strconv.Itoa(end)
	}
	return page
}
