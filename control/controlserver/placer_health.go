package controlserver

import (
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// unplacedAfter is how long a new tenant may be without a cell before that is a problem.
const unplacedAfter = 30 * time.Second

// checkSignUps records whether the snapshot has a cell for a new tenant without rules. The caller
// holds the lock, for which the health summary must not wait.
func (p *placer) checkSignUps(v state.View) {
	const nobody = "\x00" // not a valid id, so no tenant and no label has it

	p.signUps.Store(nil)
	d := p.snapshot.Place(placement.Tenant{ID: nobody})
	if d.Target != "" {
		return
	}

	var reasons []string
	for _, candidate := range d.Candidates {
		c, _ := v.Cell(candidate.Cell)
		filter, why, _ := strings.Cut(candidate.Rejected, ": ")
		silent := filter == "phase" && c.Phase == placement.PhaseOpen // another problem reports it
		if c.Kind == placement.KindPooled && c.Serves() && !silent {
			reasons = append(reasons, string(c.ID)+" "+why)
		}
	}
	if len(reasons) > 0 {
		slices.Sort(reasons)
		p.signUps.Store(new(strings.Join(reasons[:min(len(reasons), rejectionsShown)], "; ")))
	}
}

// problems reports that new tenants are rejected, and the first tenants that have no cell.
func (p *placer) problems(v state.View) (all []*pb.Problem) {
	if !p.server.topology.hasAgents() {
		return nil
	}
	if why := p.signUps.Load(); why != nil {
		subject := &pb.ProblemSubject{Detail: *why}
		all = append(all, problem.Of(problem.TenantsRejected, problem.Warning, subject))
	}

	now := p.server.instant()
	for t := range v.Unplaced("") {
		switch {
		case v.Suspended(t.ID()) || now.Sub(t.Created) < unplacedAfter:
		case len(all) >= unplacedShown:
			last := all[len(all)-1]
			last.Count++
			last.Tenants++
		default:
			subject := &pb.ProblemSubject{Tenant: string(t.ID())}
			found := problem.Of(problem.TenantsRejected, problem.Warning, subject)
			found.Name = problem.Unplaced
			all = append(all, found)
		}
	}
	return all
}
