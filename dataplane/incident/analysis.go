package incident

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/history/scene"
	"github.com/fairlead/fairlead/cell/sim/remedy"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

const (
	// forecastBytesMax limits how much of the recording a forecast reads before it skips ahead. A
	// forecast needs only the latest events.
	forecastBytesMax = 16 << 20
	// afterBytesMax limits how far the recording is read past a period to find when its jobs
	// finished.
	afterBytesMax = 4 << 20
	// workSlice is the time that a replay computes before it pauses for the same time.
	workSlice = 5 * time.Millisecond
)

// errSkipped reports that the period was shortened and must be read again.
var errSkipped = errors.New("the period was shortened")

// analysis examines one period of one cell.
type analysis struct {
	summary.Findings

	service  *Service
	cell     string
	from, to cell.Instant
	seen     *pb.Incident // as the leader reported it; nil if there is none
	own      []*pb.Party
	late     []*pb.Party // the causes that the cell recorded for the hours of the period
	forecast bool
	digest   *replay.Digest
	rested   time.Time
}

func (a *analysis) run(ctx context.Context, o *pb.GetOverviewResponse) (*summary.Findings, error) {
	a.Cell, a.WorkerCommand = a.cell, a.service.cfg.WorkerCommand
	a.Current = summary.CellOf(o, a.cell)
	a.Drained = summary.Drained(o, a.cell)
	a.Pace = func() error { return a.pace(ctx) }
	if err := a.readScene(ctx); err != nil {
		return nil, err
	}

	whole := a.seen.GetEndTime() != nil && a.from <= wire.Instant(a.seen.GetStartTime()) &&
		a.to >= wire.Instant(a.seen.GetEndTime())
	err := a.diagnose(ctx)
	for again := err == nil && a.narrow(); again || errors.Is(err, errSkipped); {
		err = a.diagnose(ctx)
		again = err == nil && a.narrow()
	}

	a.Incident = a.seen
	if err != nil || len(a.Affected) == 0 {
		return &a.Findings, err
	}

	switch {
	case a.forecast:
		a.Work = a.digest.Forecast(a.Outlook(a.Observed, wire.Instant(a.seen.GetStartTime())))
	case whole: // the leader's figures stand, because the overview shows them too
	case a.seen != nil:
		a.Caveats = append(a.Caveats,
			"The figures cover only the part of the incident in the period.")
	}

	a.Observed = a.Observed.Around(a.Affected[0])
	if !a.forecast && !whole {
		a.Incident = a.Recorded()
	}
	pointless := a.forecast && (a.Drained || !problem.HasMitigations(o, a.cell, a.Cause))
	if pointless || !a.Cause.HasMitigations() {
		return &a.Findings, nil
	}

	a.Held = max(a.Peak(a.Observed), summary.Held(a.Incident))
	severalCells := len(a.service.cfg.Cells()) > 1
	if a.Neighbour != "" && severalCells {
		a.Caveats = append(a.Caveats, "Migrating "+string(a.Neighbour)+" is not simulated, because "+
			"its effect on the other cell's tenants is unknown. See fairlead migrate plan.")
	}

	a.OwnWorkers = severalCells && a.Current.GetWorkers() > 0 && a.Current.GetWorkersShared() == 0
	a.rested = time.Now()
	if a.Comparison, err = remedy.Compare(&a.Case); err != nil {
		a.Comparison = nil
		a.Caveats = append(a.Caveats, "No mitigation could be simulated: "+err.Error()+".")
	}
	return &a.Findings, nil
}

func (a *analysis) pace(ctx context.Context) error {
	if time.Since(a.rested) < workSlice {
		return nil
	}
	// The pause is capped, because on a busy machine most of a long slice was spent waiting for a
	// CPU.
	err := client.Pause(ctx, min(time.Since(a.rested), 4*workSlice))
	a.rested = time.Now()
	return err
}

func (a *analysis) readScene(ctx context.Context) error {
	req := &pb.ReadSceneRequest{
		From: timestamppb.New(a.from.Time()), To: timestamppb.New(a.to.Time()),
	}
	if !a.forecast {
		req.IncidentTime = a.seen.GetStartTime()
	}

	resp, err := a.service.situations.ReadScene(forCell(ctx, a.cell), req)
	if err == nil {
		a.late = resp.GetLate()
		a.Scene, err = scene.Decode(resp.GetScene())
	}

	if err == nil && (a.forecast || a.to > a.Scene.Time) {
		a.from, a.to = min(a.from, a.Scene.Time.Add(-time.Second)), a.Scene.Time
	}
	return err
}

// narrow shortens the period to its incident if most of the period is normal, and reports whether
// it did.
func (a *analysis) narrow() bool {
	if len(a.Affected) == 0 || a.forecast {
		return false
	}
	from, to := a.Extent(a.Observed)
	if to-from > (a.to-a.from)/3 {
		return false
	}
	a.from, a.to = from, to
	return true
}

func (a *analysis) diagnose(ctx context.Context) error {
	a.digest = replay.NewDigest(a.Scene, a.from, a.to)
	a.digest.Bounds = a.service.cfg.Bounds
	if err := a.read(ctx); err != nil {
		return err
	}
	a.Work, a.Observed = a.digest.Finish(), &a.digest.Observed
	a.Diagnosis = remedy.Diagnose(a.Observed, a.witness())
	return nil
}

// read feeds the period's recorded blocks to the digest.
func (a *analysis) read(ctx context.Context) error {
	// Slot counts are recorded only once per interval, so start earlier. A forecast takes them from
	// the scene.
	since := a.from.Add(-flight.SlotsInterval - time.Second)
	if a.forecast {
		since = a.from
	}

	req := &pb.ReadRecorderRequest{Since: timestamppb.New(since.Time())}
	for within, after, first := 0, 0, cell.Instant(0); after < afterBytesMax; {
		page, err := a.service.history.ReadRecorder(forCell(ctx, a.cell), req)
		if err != nil {
			return err
		}

		a.rested, a.RecorderOff = time.Now(), page.GetOff()
		for _, stored := range page.GetBlocks() {
			b, err := flight.Parse(stored)
			if err == nil {
				err = cmp.Or(a.digest.Add(b), a.pace(ctx))
			}

			switch read := b.To.At - first; {
			case err != nil:
				return err
			case b.From.At > a.to:
				after += len(stored)
			case a.forecast && within > forecastBytesMax && a.to-b.To.At > read:
				a.from = a.to.Add(-max(time.Duration(read), time.Second))
				return errSkipped
			case b.To.At > a.from:
				within, first = within+len(stored), cmp.Or(first, b.To.At)
			}
		}

		req.PageToken = page.GetNextPageToken()
		if req.PageToken == "" {
			break
		}
	}
	return nil
}

// witness returns what the cell's leaders found.
func (a *analysis) witness() remedy.Witness {
	w := remedy.Witness{
		Diagnosis: problem.DelayOfIncident(a.seen).Diagnosis, Now: a.forecast,
		Affected: map[cell.Lane]bool{}, Recorded: map[cell.Lane]cause.Diagnosis{},
	}
	lane := func(p *pb.Party) cell.Lane {
		return cell.Lane{Tenant: cell.TenantID(p.GetTenant()), Class: cell.Class(p.GetClass())}
	}
	for _, p := range a.late {
		w.Recorded[lane(p)] = problem.DelayOfParty(p).Diagnosis
	}

	for _, p := range a.own {
		if a.Scene.Time.Add(-p.GetWaitNow().AsDuration()) <= a.to { // it was already waiting then
			w.Affected[lane(p)] = false
		}
	}

	listed := int64(0)
	for _, p := range a.seen.GetParties() {
		if role := p.GetRole(); role == summary.Affected {
			w.Affected[lane(p)] = true
			listed++
		} else if role != pb.PartyRole_PARTY_ROLE_UNSPECIFIED {
			w.Affected[lane(p)] = false
		}
	}

	// The incident also counts the tenants that have caught up, and its cell those of both classes.
	w.All = a.forecast && listed >= min(a.seen.GetTenantsHarmed(), a.Current.GetHarmed())
	return w
}
