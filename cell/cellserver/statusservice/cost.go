package statusservice

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/history/costing"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/proto/costline"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// GetCostReport returns a page of the cost report for the cell's tenants.
func (h History) GetCostReport(
	ctx context.Context, req *pb.GetCostReportRequest,
) (resp *pb.GetCostReportResponse, err error) {
	if token := req.GetPageToken(); token != "" {
		resp, err = h.reports.Next(token)
	} else if resp, err = h.service.costReport(ctx, req); err == nil {
		resp = h.reports.First(resp)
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

	q, err := costline.Parse(now, req)
	if err != nil {
		return nil, err
	}

	coverage, resp := &pb.CostCoverage{Cell: s.cfg.Cell}, q.Response()
	resp.Cells = []*pb.CostCoverage{coverage}
	if !s.cfg.Recorder.KeepsSums() {
		coverage.Problem = "it keeps no cost records, because cost-bytes-max is 0"
		return resp, nil
	}

	period, first, err := s.cfg.Recorder.Usage(ctx, q.From, q.To)
	if err != nil {
		return nil, err
	}

	report := period.Report(q.Price)
	coverage.SlotHours, coverage.FirstRecord = period.Total.Hours(), wire.Time(first)
	coverage.Unrecorded = durationpb.New(max(0, q.To.Sub(q.From)-period.Recorded))
	coverage.AppliedRule = costline.RuleMessage(report.Applied[q.Rule])
	present, err := s.tenantsOf(ctx, report.Lines)
	if err != nil {
		return nil, err
	}

	resp.Lines, resp.Total = costline.Merge(q.Lines(report.Lines, present))
	return resp, nil
}

// tenantsOf returns the lines' tenants that have not been deleted.
func (s *Service) tenantsOf(ctx context.Context, lines []costing.Line) (costline.Tenants, error) {
	present := costline.Tenants{}
	err := s.replica.Scan(ctx, func(v replica.View) (bool, error) {
		piece := lines[:min(len(lines), censusPiece)]
		for i := range piece {
			if t := v.State.Tenant(piece[i].Tenant); t != nil && !t.ErasedAt(t.Policy.Epoch) {
				present[piece[i].Tenant] = costline.Tenant{
					Plan: t.Policy.Plan, Generation: t.Policy.PredecessorEpoch,
				}
			}
		}
		lines = lines[len(piece):]
		return len(lines) > 0, nil
	})
	return present, err
}
