package statusservice

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/proto/costline"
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

// GetCostReport returns a page of the cost report for the cell's tenants.
func (h History) GetCostReport(
	ctx context.Context, req *pb.GetCostReportRequest,
) (resp *pb.GetCostReportResponse, err error) {
	if token := req.GetPageToken(); token != "" {
		resp, err = h.reports.next(token)
	} else if resp, err = h.service.costReport(ctx, req); err == nil {
		resp = h.reports.first(resp)
	}
	if err != nil {
		return nil, h.service.server.Fail(ctx, err)
	}
	return resp, nil
}

func (s *Service) costReport(
	ctx context.Context, req *pb.GetCostReportRequest,
) (*pb.GetCostReportResponse, error) {
	now, err := s.replica.RecordUpToNow()
	if err != nil {
		return nil, err
	}
	price := costing.Money(req.GetSlotHourMicros())
	rule, ruleErr := costRuleOf(req.GetRule())
	from, to, err := costPeriod(now, req)
	if err := cmp.Or(costing.CheckPrice("slot_hour_micros", price), ruleErr, err); err != nil {
		return nil, err
	}
	if req.GetByPlan() && req.GetByOrganization() {
		return nil, cell.Invalidf("by_plan", "set only one", "is set together with by_organization")
	}
	coverage := &pb.CostCoverage{Cell: s.cfg.Cell}
	resp := &pb.GetCostReportResponse{
		From: wire.Time(from), To: wire.Time(to), Rule: costRuleTo(rule), SlotHourMicros: int64(price),
		Cells: []*pb.CostCoverage{coverage},
	}
	if !s.cfg.Recorder.KeepsSums() {
		coverage.Problem = "it keeps no cost records, because cost-bytes-max is 0"
		return resp, nil
	}
	period, first, err := s.cfg.Recorder.Usage(ctx, from, to)
	if err != nil {
		return nil, err
	}
	report := period.Report(price)
	coverage.SlotHours, coverage.FirstRecord = period.Total.Hours(), wire.Time(first)
	coverage.Unrecorded = durationpb.New(max(0, to.Sub(from)-period.Recorded))
	coverage.AppliedRule = costRuleTo(report.Applied[rule])
	for _, l := range report.Lines {
		if req.GetByOrganization() && l.Organization != "" {
			l.Tenant = ""
		}
		resp.Lines = append(resp.Lines, costLineTo(&l, rule))
	}
	if err := s.addPlans(ctx, resp.Lines, req.GetByPlan()); err != nil {
		return nil, err
	}
	resp.Lines, resp.Total = costline.Merge(resp.Lines)
	return resp, nil
}

// addPlans gives each tenant's line its current plan. In a report by plan, that replaces its other
// names.
func (s *Service) addPlans(ctx context.Context, lines []*pb.CostLine, byPlan bool) error {
	return s.replica.Scan(ctx, func(v replica.View) (bool, error) {
		piece := lines[:min(len(lines), censusPiece)]
		for _, l := range piece {
			if t := v.State.Tenant(cell.TenantID(l.Tenant)); t != nil {
				l.Plan = string(t.Policy.Plan)
			}
			if byPlan && l.Tenant != "" {
				l.Tenant, l.Organization, l.Plan = "", "", cmp.Or(l.Plan, string(tenancy.NoPlan))
			}
		}
		lines = lines[len(piece):]
		return len(lines) > 0, nil
	})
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

func costRuleTo(r costing.Rule) pb.CostRule { return pb.CostRule(r + 1) }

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

// pagedReports keeps long reports while they are read, so that their pages add up to one total.
type pagedReports struct {
	mu   sync.Mutex
	kept []pagedReport
}

type pagedReport struct {
	id    string
	head  *pb.GetCostReportResponse // without lines
	lines []*pb.CostLine
}

func (p *pagedReports) first(whole *pb.GetCostReportResponse) *pb.GetCostReportResponse {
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

func (p *pagedReports) next(token string) (*pb.GetCostReportResponse, error) {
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
