package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// ForTenant returns a context whose calls act for a tenant.
func ForTenant(ctx context.Context, tenant cell.TenantID) context.Context {
	return WithHeader(ctx, wire.HeaderTenant, cell.EscapeID(string(tenant)))
}

// ForCell returns a context whose calls go to a cell. The empty name means the only cell.
func ForCell(ctx context.Context, name string) context.Context {
	if name == "" {
		return ctx
	}
	return WithHeader(ctx, wire.HeaderCell, name)
}

// PhaseText formats a cell's phase.
func PhaseText(c *pb.Cell) string { return problem.PhaseText(c) }

// EvacuationLines returns a sentence for each of the cells that is being evacuated.
func EvacuationLines(cells []*pb.Cell) (lines []string) {
	for _, c := range cells {
		if e := c.GetEvacuation(); e != nil {
			lines = append(lines,
				"Evacuation of "+output.Safe(c.GetName())+": "+problem.EvacuationText(e)+".")
		}
	}
	return lines
}

// CheckResponseCell returns an error if the response came from a cell other than --cell. The
// development server responds to any cell name.
func CheckResponseCell(s *Session, answered string) error {
	if s.Target.Cell == "" || s.Target.Cell == answered {
		return nil
	}
	return failure.New(failure.NotFound, "there is no cell "+s.Target.Cell+" at "+s.Target.Addr).
		Because("the server's only cell is " + answered).Fix("omit --cell")
}

// ActiveCells returns the named cell or, if named is empty, all cells that have formed and are not
// abandoned. It returns an error if there are none.
func ActiveCells(ctx context.Context, s *Session, named string) ([]string, error) {
	if named != "" { // do not ask the control plane, which may be down
		return []string{named}, cell.CheckID("cell", named)
	}

	list, err := Call(ctx, s, "list cells", s.Cells.ListCells, &pb.ListCellsRequest{})
	var names []string
	for _, c := range list.GetCells() {
		if c.GetPhase() != pb.CellPhase_CELL_PHASE_FORMING && c.GetAbandonTime() == nil {
			names = append(names, c.GetName())
		}
	}

	if err == nil && names == nil {
		err = failure.New(failure.NotFound, "no cell is running").Fix("see fairlead cell list")
	}
	return names, err
}

// WithHeader returns a context whose calls carry a header.
func WithHeader(ctx context.Context, name, value string) context.Context {
	ctx, info := connect.NewClientContext(ctx)
	info.RequestHeader().Set(name, value)
	return ctx
}

// Defaults and limits for status queries.
const (
	LanesDefault  = 20
	LanesMax      = 500
	WatchInterval = 2 * time.Second
)

// Limits for querying all cells.
const (
	cellConcurrency = 16
	CellTimeout     = 3 * time.Second // a cell that is down must not delay the others' results
)

// NeedsCell reports whether a call was rejected because it did not select one of several cells.
func NeedsCell(err error) bool {
	r := rejection.From(err)
	return r.GetReason() == rejection.ReasonBadField && r.GetField() == wire.HeaderCell
}

// CellStatus holds a cell's status, or the error from requesting it.
type CellStatus struct {
	Cell   *pb.Cell
	Status *pb.GetStatusResponse
	Err    error
	// Problems are the kinds of the cell's problems, if the caller has the health summary.
	Problems []pb.ProblemKind
}

// CellStatuses requests the status of all cells concurrently.
func (s *Session) CellStatuses(ctx context.Context) ([]CellStatus, error) {
	return s.CellStatusesFor(ctx, &pb.GetStatusRequest{LanesMax: 1})
}

// CellStatusesFor is [Session.CellStatuses] with a request of the caller's.
func (s *Session) CellStatusesFor(
	ctx context.Context, req *pb.GetStatusRequest,
) ([]CellStatus, error) {
	list, err := Call(ctx, s, "list cells", s.Cells.ListCells, &pb.ListCellsRequest{})
	if err != nil {
		return nil, err
	}
	return s.StatusesOf(ctx, list.GetCells(), req)
}

// StatusesOf requests the status of the given cells concurrently.
func (s *Session) StatusesOf(
	ctx context.Context, cells []*pb.Cell, req *pb.GetStatusRequest,
) ([]CellStatus, error) {
	return s.statusesOf(ctx, cells, req, func(i int) bool { return cells[i].GetLeader() != "" })
}

// StatusesIn is [Session.StatusesOf] for the cells of an overview. It needs no control plane.
func (s *Session) StatusesIn(
	ctx context.Context, o *pb.GetOverviewResponse, req *pb.GetStatusRequest,
) ([]CellStatus, error) {
	var cells []*pb.Cell
	for _, c := range o.GetCells() {
		cells = append(cells, &pb.Cell{Name: c.GetCell()})
	}
	return s.statusesOf(ctx, cells, req, func(i int) bool {
		return !slices.Contains(o.GetCells()[i].GetProblems(), problem.CellDown)
	})
}

// statusesOf gives the cells that are up the whole request timeout, because a status visits every
// tenant and yields to the cell's jobs.
func (s *Session) statusesOf(
	ctx context.Context, cells []*pb.Cell, req *pb.GetStatusRequest, isUp func(i int) bool,
) ([]CellStatus, error) {
	statuses := make([]CellStatus, len(cells))
	var calls errgroup.Group
	calls.SetLimit(cellConcurrency)

	for i, c := range cells {
		statuses[i].Cell = c
		if c.GetPhase() == pb.CellPhase_CELL_PHASE_FORMING || c.GetAbandonTime() != nil {
			continue // the cell has no leader to ask
		}

		timeout := CellTimeout
		if isUp(i) {
			timeout = max(timeout, s.Timeout)
		}
		calls.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			ctx = ForCell(ctx, c.GetName())
			statuses[i].Status, statuses[i].Err = s.Status.GetStatus(ctx, req)
			return nil
		})
	}
	return statuses, cmp.Or(calls.Wait(), context.Cause(ctx))
}

// State summarizes a cell's most important condition in a few words.
func (s CellStatus) State() string {
	reachable := len(s.Cell.GetVoters()) - len(s.Cell.GetSilentVoters())
	few := ""
	if reachable < int(s.Cell.GetReplicas()) {
		few = fmt.Sprintf("%d of %d replicas are up", reachable, s.Cell.GetReplicas())
	}
	switch why := rejection.From(s.Err).GetMessage(); {
	case s.Cell.GetPhase() == pb.CellPhase_CELL_PHASE_FORMING:
		return "forming"
	case s.Cell.GetAbandonTime() != nil:
		return "abandoned"
	case s.Status == nil && s.Cell.GetLeader() == "" && s.Cell.GetReplicas() > 0:
		return strings.TrimSuffix("DOWN: no leader, "+few, ", ")
	case s.Status == nil && why == "":
		return "NO RESPONSE"
	case s.Status == nil:
		return "NO RESPONSE: " + output.Cut(output.Safe(why), 100)
	case s.Status.GetDisk().GetFull():
		return "DISK FULL"
	case few != "":
		return few
	}

	phase := PhaseText(s.Cell)
	if s.Cell.GetPhase() == pb.CellPhase_CELL_PHASE_UNSPECIFIED { // the control plane is down
		phase = "serving"
	}
	if len(s.Problems) > 0 {
		return phase + ": " + problem.Titles(s.Problems)
	}
	return phase
}
