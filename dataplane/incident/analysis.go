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
	// moveTimeMin estimates the duration of a migration's steps other than the copy.
	moveTimeMin = time.Minute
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

func (e *analysis) run(ctx context.Context) (*summary.Findings, error) {
	e.Cell, e.WorkerCommand = e.cell, e.service.cfg.WorkerCommand
	e.Pace = func() error { return e.pace(ctx) }
	if err := e.readScene(ctx); err != nil {
		return nil, err
	}
	whole := e.seen.GetEndTime() != nil && e.from <= instant(e.seen.GetStartTime()) &&
		e.to >= instant(e.seen.GetEndTime())
	err := e.diagnose(ctx)
	for again := err == nil && e.narrow(); again || errors.Is(err, errSkipped); {
		err = e.diagnose(ctx)
		again = err == nil && e.narrow()
	}
	e.Incident = e.seen
	if err != nil || len(e.Affected) == 0 {
		return &e.Findings, err
	}
	switch {
	case e.forecast:
		e.Work = e.digest.Forecast(e.Outlook(e.Observed, instant(e.seen.GetStartTime())))
	case whole: // the leader's figures stand, because the overview shows them too
	case e.seen != nil:
		e.Caveats = append(e.Caveats, "The figures cover only the part of the incident in the period.")
	}
	e.Observed = e.Observed.Around(e.Affected[0])
	if !e.forecast && !whole {
		e.Incident = e.Recorded()
	}
	if !e.Cause.HasMitigations() {
		return &e.Findings, nil
	}
	e.Held = max(e.Peak(e.Observed), summary.Held(e.Incident))
	if e.Neighbour != "" {
		e.planMove(ctx)
	}
	e.OwnWorkers = e.hasOwnWorkers(ctx)
	e.rested = time.Now()
	if e.Comparison, err = remedy.Compare(&e.Case); err != nil {
		e.Comparison = nil
		e.Caveats = append(e.Caveats, "No mitigation could be simulated: "+err.Error()+".")
	}
	return &e.Findings, nil
}

func (e *analysis) pace(ctx context.Context) error {
	if time.Since(e.rested) < workSlice {
		return nil
	}
	// The pause is capped, because on a busy machine most of a long slice was spent waiting for a
	// CPU.
	err := client.Pause(ctx, min(time.Since(e.rested), 4*workSlice))
	e.rested = time.Now()
	return err
}

func (e *analysis) readScene(ctx context.Context) error {
	req := &pb.ReadSceneRequest{
		From: timestamppb.New(e.from.Time()), To: timestamppb.New(e.to.Time()),
	}
	if !e.forecast {
		req.IncidentTime = e.seen.GetStartTime()
	}
	resp, err := e.service.situations.ReadScene(forCell(ctx, e.cell), req)
	if err == nil {
		e.late = resp.GetLate()
		e.Scene, err = scene.Decode(resp.GetScene())
	}
	if err == nil && (e.forecast || e.to > e.Scene.Time) {
		e.from, e.to = min(e.from, e.Scene.Time.Add(-time.Second)), e.Scene.Time
	}
	return err
}

// narrow shortens the period to its incident if most of the period is normal, and reports whether
// it did.
func (e *analysis) narrow() bool {
	if len(e.Affected) == 0 || e.forecast {
		return false
	}
	from, to := e.Extent(e.Observed)
	if to-from > (e.to-e.from)/3 {
		return false
	}
	e.from, e.to = from, to
	return true
}

func (e *analysis) diagnose(ctx context.Context) error {
	e.digest = replay.NewDigest(e.Scene, e.from, e.to)
	e.digest.Bounds = e.service.cfg.Bounds
	if err := e.read(ctx); err != nil {
		return err
	}
	e.Work, e.Observed = e.digest.Finish(), &e.digest.Observed
	e.Diagnosis = remedy.Diagnose(e.Observed, e.witness())
	return nil
}

// read feeds the period's recorded blocks to the digest.
func (e *analysis) read(ctx context.Context) error {
	// Slot counts are recorded only once per interval, so start earlier. A forecast takes them from
	// the scene.
	since := e.from.Add(-flight.SlotsInterval - time.Second)
	if e.forecast {
		since = e.from
	}
	req := &pb.ReadRecorderRequest{Since: timestamppb.New(since.Time())}
	for within, after, first := 0, 0, cell.Instant(0); after < afterBytesMax; {
		page, err := e.service.history.ReadRecorder(forCell(ctx, e.cell), req)
		if err != nil {
			return err
		}
		e.rested, e.RecorderOff = time.Now(), page.GetOff()
		for _, stored := range page.GetBlocks() {
			b, err := flight.Parse(stored)
			if err == nil {
				err = cmp.Or(e.digest.Add(b), e.pace(ctx))
			}
			switch read := b.To.At - first; {
			case err != nil:
				return err
			case b.From.At > e.to:
				after += len(stored)
			case e.forecast && within > forecastBytesMax && e.to-b.To.At > read:
				e.from = e.to.Add(-max(time.Duration(read), time.Second))
				return errSkipped
			case b.To.At > e.from:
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
func (e *analysis) witness() remedy.Witness {
	w := remedy.Witness{
		Diagnosis: problem.DelayOfIncident(e.seen).Diagnosis, Now: e.forecast,
		Affected: map[cell.Lane]bool{}, Recorded: map[cell.Lane]cause.Diagnosis{},
	}
	lane := func(p *pb.Party) cell.Lane {
		return cell.Lane{Tenant: cell.TenantID(p.GetTenant()), Class: cell.Class(p.GetClass())}
	}
	for _, p := range e.late {
		w.Recorded[lane(p)] = problem.DelayOfParty(p).Diagnosis
	}
	for _, p := range e.own {
		if e.Scene.Time.Add(-p.GetWaitNow().AsDuration()) <= e.to { // it was already waiting then
			w.Affected[lane(p)] = false
		}
	}
	listed := int64(0)
	for _, p := range e.seen.GetParties() {
		if role := p.GetRole(); role == summary.Affected {
			w.Affected[lane(p)] = true
			listed++
		} else if role != pb.PartyRole_PARTY_ROLE_UNSPECIFIED {
			w.Affected[lane(p)] = false
		}
	}
	w.All = e.forecast && listed == e.seen.GetTenantsHarmed()
	return w
}

// hasOwnWorkers returns Findings.OwnWorkers, or false if the cell does not respond.
func (e *analysis) hasOwnWorkers(ctx context.Context) bool {
	if len(e.service.cfg.Cells()) < 2 {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c := e.service.situation(forCell(ctx, e.cell), e.cell, &pb.GetSituationRequest{}).GetCell()
	return c.GetWorkers() > 0 && c.GetWorkersShared() == 0
}

// planMove asks the control plane which cell the noisy neighbor could migrate to.
func (e *analysis) planMove(ctx context.Context) {
	s, tenant := e.service, string(e.Neighbour)
	e.MoveTime, e.NoMove = moveTimeMin, "there is no other cell"
	if len(s.cfg.Cells()) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	live, _ := s.migrations.ListMigrations(forCell(ctx, ""), // on error, PlanMigration fails too
		&pb.ListMigrationsRequest{Live: true, Cell: e.cell})
	for _, m := range live.GetMigrations() {
		if m.GetTenant() == tenant && m.GetSource() == e.cell {
			e.Move = &pb.RemedyMove{Tenant: tenant, Target: m.GetTarget(), UnderWay: true}
			e.Incident.Events = append(e.Incident.Events, &pb.IncidentEvent{
				Time: m.GetCreateTime(), Text: tenant + " starts migrating to " + m.GetTarget() + ".",
			})
		}
	}
	if e.Move == nil {
		plan, err := s.migrations.PlanMigration(forCell(ctx, ""), &pb.PlanMigrationRequest{Tenant: tenant})
		switch {
		case err != nil:
			e.NoMove = failureText(err)
		case plan.GetSource() != e.cell:
			e.NoMove = "the tenant has moved to " + plan.GetSource() + " already"
		case len(plan.GetBlockers()) > 0:
			e.NoMove = plan.GetBlockers()[0]
		default:
			e.Move = &pb.RemedyMove{Tenant: tenant, Target: plan.GetTarget()}
			e.MoveTime += plan.GetCopyTime().AsDuration()
		}
	}
	if e.Move != nil {
		target := e.Move.GetTarget()
		c := s.situation(forCell(ctx, target), target, &pb.GetSituationRequest{}).GetCell()
		e.MoveSlots = max(0, c.GetSlots()-c.GetUsedInteractive()-c.GetUsedBatch())
		if c.GetWorkersShared() == c.GetWorkers() && c.GetWorkers() > 0 {
			e.MoveSlots = 0 // the tenant can use those workers already
		}
	}
}
