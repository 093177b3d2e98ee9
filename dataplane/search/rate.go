package search

import (
	"context"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// evenPercent is the part of a rate that the cells share equally. It lets a cell finish in good
// time although it has few jobs, or more than were counted.
const evenPercent = 10

// rateShares divides the rate of a cross-tenant operation among the cells, by their matching jobs.
// The shares are fixed at the start, so that each cell keeps to its own without the others.
//
// A cell that cannot be counted gets an equal share. When the start is repeated, no cell gets more
// than that, because the others still have their first shares.
func (s *Service) rateShares(
	ctx context.Context, spec *pb.BulkSpec, repeats bool,
) (map[string]int64, error) {
	shares, cells := map[string]int64{}, s.cfg.Cells()
	if spec.GetRate() <= 0 || len(cells) < 2 {
		return shares, nil
	}

	jobs, total, err := s.jobsByCell(ctx, spec)
	if err != nil {
		return nil, err
	}

	equal := wire.WholeRate / int64(len(cells))
	even := equal * evenPercent / 100
	for _, name := range cells {
		share := equal
		if n, counted := jobs[name]; counted && total > 0 {
			share = even + (equal-even)*int64(len(jobs))*n/total
		}
		if repeats {
			share = min(share, equal)
		}
		shares[name] = share
	}
	return shares, nil
}

// jobsByCell counts the jobs that an operation would change, in the cells that answer.
func (s *Service) jobsByCell(
	ctx context.Context, spec *pb.BulkSpec,
) (jobs map[string]int64, total int64, err error) {
	type count struct {
		cell string
		jobs int64
	}
	scan := &pb.ScanCellRequest{
		Kind: pb.ScanKind_SCAN_KIND_COUNT, Filter: spec.GetFilter(), Action: spec.GetAction(), Limit: 1,
	}
	counts, _, err := scanAll(ctx, s, scan, func(sum *count, name string, resp *pb.ScanCellResponse) {
		sum.cell = name
		for _, g := range resp.GetGroups() {
			sum.jobs += g.GetGroup().GetJobs()
		}
	})

	jobs = map[string]int64{}
	for _, c := range counts {
		if c.cell != "" {
			jobs[c.cell], total = c.jobs, total+c.jobs
		}
	}
	return jobs, total, err
}
