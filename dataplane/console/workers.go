package console

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// A cellWorkers holds the workers that serve only one cell or, without a Cell, the shared ones.
type cellWorkers struct {
	Cell     string
	Workers  []*pb.WorkerStatus
	Shared   []*pb.WorkerStatus // as this cell sees them
	More     bool               // than are listed
	Failures []*pb.FailureCount

	live, slots, running     int64
	wanted, usable, unserved int64
	err                      error
}

func workersPage(ctx context.Context, v *visit) (*page, error) {
	o, err := api(v, rpc.NewIncidentServiceClient).GetOverview(ctx,
		&pb.GetOverviewRequest{Cell: v.get("cell")})
	if err != nil {
		return nil, err
	}
	byCell := make([]cellWorkers, len(o.GetCells()))
	var wg sync.WaitGroup
	for i, c := range o.GetCells() {
		wg.Go(func() { byCell[i] = workersOf(ctx, v, c.GetCell()) })
	}
	wg.Wait()
	p := &page{template: "workers", Title: "Workers", Live: true}
	p.Command = command("status", "cell", v.get("cell"))
	var known []cellWorkers
	var all cellWorkers
	for _, c := range append(sharedWorkers(v, byCell), byCell...) {
		if connect.CodeOf(c.err) == connect.CodePermissionDenied {
			return nil, c.err
		}
		p.missing("the workers of "+c.Cell, c.err)
		if c.err != nil {
			continue
		}
		known = append(known, c)
		all.live, all.slots, all.running = all.live+c.live, all.slots+c.slots, all.running+c.running
		if hasOtherCause(o, c.Cell) {
			continue
		}

		all.unserved += c.unserved
		if c.wanted > c.usable && hasBacklog(o, c.Cell) {
			p.Lead += c.Cell + " needs more slots to meet every SLO. "
		}
	}

	p.Data = known
	p.count(all.live, false)
	p.Headline = fmt.Sprintf("%s %s in %s.", display.Count(all.live, "worker runs", "workers run"),
		jobs(all.running), display.Count(all.slots, "slot", "slots"))
	if all.live == 0 && len(p.Gaps) == 0 {
		p.Headline, p.Lead = "No worker is connected.",
			"Jobs wait until a worker offers their operation."
		p.Commands = []string{"fairlead worker --operation NAME --exec COMMAND"}
	}
	if all.unserved > 0 {
		p.Tone = toneBad
		p.Mark = display.Count(all.unserved, "SLO", "SLOs") + " breached for lack of workers"
		p.offer("Compare mitigations", href("incident", "cell", v.get("cell")))
	}
	if p.Lead == "" && p.Mark == "" && len(p.Gaps) == 0 {
		noteEnough(p, o)
	}
	noteFault(p, o)
	p.showProblems(v, "", o.GetHealth(), problem.NoWorker, problem.LostWorkers, problem.FaultyWorker,
		problem.RejectedKeys)
	return p, nil
}

func hasBacklog(o *pb.GetOverviewResponse, cell string) bool {
	return slices.ContainsFunc(o.GetCells(), func(c *pb.CellOverview) bool {
		return c.GetCell() == cell && c.GetWaiting() > 0
	})
}

// hasOtherCause reports whether a cell's jobs wait for something other than too few slots, however
// many it would take to start them.
func hasOtherCause(o *pb.GetOverviewResponse, cell string) bool {
	incident := func(x *pb.Incident) bool {
		return x.GetCell() == cell && !hasMitigations(o, x)
	}
	hangs := func(p *pb.Problem) bool {
		return p.GetKind() == problem.OperationHangs && problem.Subject(p).GetCell() == cell
	}
	return slices.ContainsFunc(o.GetIncidents(), incident) ||
		slices.ContainsFunc(o.GetHealth().GetProblems(), hangs)
}

// noteEnough reports on worker capacity when no shortage is known.
func noteEnough(p *page, o *pb.GetOverviewResponse) {
	if all := o.GetIncidents(); len(all) > 0 {
		p.Tone, p.Mark, p.Lead = toneBad, o.GetVerdict().GetMark(), all[0].GetSummary()
		p.offerMitigations(o, all[0], incidentURL(all[0]))
	} else if o.GetVerdict().GetState() == pb.VerdictState_VERDICT_STATE_KEPT {
		p.Lead = "There are enough workers: no tenant is delayed except by its own backlog, " +
			"a limit or a pause."
	}
}

// noteFault puts missing workers first, unless they may only have been scaled down.
func noteFault(p *page, o *pb.GetOverviewResponse) {
	for _, c := range o.GetConditions() {
		fault := c.GetSeverity() != problem.Note || problem.HasSilent(o.GetWorkers().GetEvents())
		if fault && c.GetKind() == problem.LostWorkers && c.GetName() == problem.MissingWorkers {
			p.Tone, p.Mark, p.Headline = toneWarn, "Needs attention", c.GetSummary()
			p.Lead = c.GetAdvice() + " A silent worker is listed until its leases expire."
		}
	}
}

// sharedWorkers returns a section that lists each shared worker once, if there are any.
func sharedWorkers(v *visit, byCell []cellWorkers) []cellWorkers {
	var section cellWorkers
	var shared wire.SharedWorkers
	for _, c := range byCell {
		for _, w := range c.Shared {
			if sum, first := shared.Add(w); first {
				section.Workers = append(section.Workers, sum)
			}
		}
	}
	if len(section.Workers) == 0 {
		return nil
	}

	section.count(v)
	return []cellWorkers{section}
}

// count sums up the workers, and then shortens their list.
func (c *cellWorkers) count(v *visit) {
	for _, w := range c.Workers {
		if wire.Connected(w) {
			c.live, c.slots, c.running = c.live+1, c.slots+w.GetSlots(), c.running+w.GetRunning()
		}
	}
	c.More = v.get("cell") == "" && len(c.Workers) > pageRows
	if c.More {
		c.Workers = c.Workers[:pageRows]
	}
}

func workersOf(ctx context.Context, v *visit, name string) cellWorkers {
	ctx, cancel := context.WithTimeout(forCell(ctx, name), partTimeout)
	defer cancel()
	status, err := api(v, rpc.NewStatusServiceClient).GetStatus(ctx,
		&pb.GetStatusRequest{LanesMax: 1})
	c := cellWorkers{Cell: name, Failures: status.GetFailures(), err: err}
	for _, w := range status.GetWorkers() {
		if w.GetShared() {
			c.Shared = append(c.Shared, w)
		} else {
			c.Workers = append(c.Workers, w)
		}
	}
	c.count(v)

	// Where nothing is measured, the page makes no claim about what is needed.
	m, _ := api(v, rpc.NewMeasureServiceClient).GetCellMeasures(ctx, &pb.GetCellMeasuresRequest{})
	c.usable = c.slots
	if len(c.Shared) > 0 {
		c.usable = m.GetSlots()
	}
	for _, class := range m.GetClasses() {
		c.wanted += class.GetSlotsWanted()
		if broken := class.GetTenantsBroken(); class.GetOverdue() > 0 {
			c.unserved += broken["no_worker"] + broken["too_few_workers"]
		}
	}
	return c
}
