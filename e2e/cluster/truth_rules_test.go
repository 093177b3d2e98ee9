package cluster

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file holds the rules by which a [checker] judges an overview and the SLO reports. They read
// fields, and never a sentence.

const (
	// A count of this moment may be up to moment old. present is the same for a condition that does
	// not say when it was last observed, and past for everything else.
	moment, present, past = 10 * time.Second, 90 * time.Second, 24 * time.Hour
	// partMin is the least part of a wait that needs a fact. Shorter ones come from rounding.
	partMin = 2 * time.Second
)

// falsehood is a statement, and the rule that it breaks.
type falsehood struct{ quote, rule string }

// claim is a statement that is true only if a fact of the record has held within some time.
type claim struct {
	quote, fact string
	within      time.Duration
}

// claimsOfCondition returns the facts that a condition needs.
func claimsOfCondition(p *pb.Problem) (all []claim) {
	within := present
	if p.LastTime != nil {
		within = time.Since(p.LastTime.AsTime()) + moment
	}
	need := func(fact string, within time.Duration) { all = append(all, claim{p.Summary, fact, within}) }

	switch p.Kind { //nolint:exhaustive // the record knows nothing of the others
	case problem.NoWorker:
		if p.Name == "" {
			need(workersNone, moment)
		} else {
			need("unoffered "+p.Name, moment)
		}
	case problem.LostWorkers:
		if p.Name == problem.MissingWorkers {
			need(workersFewer, moment)
		} else {
			need(workersDead, past)
		}
	case problem.FailingJobs:
		need("failing "+p.Name, within)
	case problem.FaultyWorker:
		need(workerBroken, within)
	case problem.OperationHangs:
		need(jobsSlow, within)
	case problem.OperationFloods:
		need("backlog "+p.Name, within)
	case problem.Overload, problem.Rejections:
		need("submissions are rejected", within)
	case problem.TenantsAffected:
		if p.Name == problem.MostRejected {
			need("submissions are rejected", within)
		}
	case problem.LateJobs:
		for _, s := range p.Subjects {
			if p.Obstacle != nil {
				need("late "+s.Tenant, moment)
			}
			if p.Severity != problem.Note {
				need("victim "+s.Tenant, present)
			}
		}
	}

	if p.GetObstacle().GetReason() == "move" {
		need(tenantMoving, moment)
	}
	return all
}

// claimsOfLedger returns the facts that the division of a tenant's wait needs.
func claimsOfLedger(tenant string, parts []*pb.DelayPart) (all []claim) {
	facts := map[string]string{
		"fault": workersDead, "no_worker": "an operation has no worker", "move": tenantMoving,
		"operation_hangs": jobsSlow,
	}
	for _, part := range parts {
		if fact := facts[part.Reason]; fact != "" && part.Duration.AsDuration() >= partMin {
			all = append(all, claim{fmt.Sprint("the wait of ", tenant, " went to ", part), fact, past})
		}
	}
	return all
}

// falsehoods returns the statements of an overview that the record contradicts.
func (r *sceneRecord) falsehoods(o *pb.GetOverviewResponse) []falsehood {
	var claims []claim
	for _, p := range o.Conditions {
		claims = append(claims, claimsOfCondition(p)...)
	}
	for _, p := range o.Backlogs {
		if p.Overdue > 0 {
			claims = append(claims, claimsOfLedger(p.Tenant, p.GetDelay().GetParts())...)
		}
	}
	for _, e := range o.Workers.GetEvents() {
		if e.Change == "silent" {
			claims = append(claims, claim{e.String(), workersDead, time.Since(e.Time.AsTime()) + moment})
		}
	}

	// Without a stage, the record knows only the workers.
	if r.stage == nil {
		claims = slices.DeleteFunc(claims, func(c claim) bool {
			return !slices.Contains([]string{workersDead, workersFewer, workersNone}, c.fact)
		})
	}

	found := append(r.falseClaims(claims), r.falseFigures(o)...)
	if r.stage != nil && isGreen(o) {
		if name := r.stage.uselessCell(); name != "" {
			found = append(found, falsehood{"the status is green", name + " rejects or fails its jobs"})
		}
	}
	return found
}

func (r *sceneRecord) falseClaims(all []claim) (found []falsehood) {
	for _, c := range all {
		if !r.held(c.fact, c.within) {
			found = append(found, falsehood{c.quote, fmt.Sprintf("the record lacks %q then", c.fact)})
		}
	}
	return found
}

func (r *sceneRecord) falseFigures(o *pb.GetOverviewResponse) (found []falsehood) {
	w := o.GetWorkers()
	partOfWhole := func(quote string, part, whole int64) {
		if whole > 0 && part > whole {
			found = append(found, falsehood{quote, "no part exceeds its whole"})
		}
	}
	partOfWhole(w.GetSummary(), w.GetUsed(), w.GetSlots())
	for _, p := range o.Conditions {
		partOfWhole(p.Summary, p.Count, p.Total)
	}

	// The totals may lag behind a fleet that changes, and a cell that is down reports nothing.
	if r.held(fleetChanging, moment) || w.GetSummary() == "" {
		return found
	}
	if slots := r.slots(); w.GetSlots() != int64(slots) {
		found = append(found, falsehood{w.GetSummary(), fmt.Sprintf("the fleet has %d slots", slots)})
	}
	return found
}

// slotsInUse matches a figure of the workers' line, without spaces. It can change and change back
// while a screen is read, so equal overviews before and after do not prove its value.
var slotsInUse = regexp.MustCompile(`connected;\d+`)

// omissions checks that a screen shows the conditions and the workers in their order, as far as they
// were the same before and after it.
func omissions(before *pb.GetOverviewResponse, s screen, after *pb.GetOverviewResponse) []falsehood {
	lines := func(o *pb.GetOverviewResponse) (all []string) {
		for _, p := range o.Conditions {
			all = append(all, p.Summary)
		}
		return append(all, o.Workers.GetSummary())
	}
	if !slices.Equal(lines(before), lines(after)) {
		return nil
	}

	// The console's markup adds spaces.
	squeeze := func(text string) string {
		return slotsInUse.ReplaceAllString(strings.ReplaceAll(text, " ", ""), "connected;")
	}
	rest := squeeze(s.text)
	for _, line := range lines(before) {
		_, below, shown := strings.Cut(rest, squeeze(line))
		if !shown {
			return []falsehood{{line, s.name + " does not show it in its place"}}
		}
		rest = below
	}
	return nil
}

// checkReports judges the SLO reports of a scene that has ended. Only an import is a tenant's own
// fault, because the stage has slots for all other jobs.
func (s *stage) checkReports() {
	for _, tenant := range stageTenants {
		var report pb.GetContractResponse
		out := s.run("tenant contract -o json " + tenant)
		noError(s.t, protojson.Unmarshal([]byte(out), &report))

		var found []falsehood
		for _, hour := range report.GetMissed() {
			found = append(found, s.record.falseClaims(claimsOfLedger(tenant, hour.Parts))...)
			if slices.Contains(hour.Responsible, "tenant") && !s.record.held("import "+tenant, past) {
				found = append(found, falsehood{tenant + " is responsible", "it had no import"})
			}
		}
		for _, f := range found {
			s.t.Errorf("the SLO report says %q, but %s:\n%s", f.quote, f.rule, out)
		}
	}
}

// Most rules never fire in a passing scene, so each is shown a false overview here.
func TestTheCheckerRejectsFalseOverviews(t *testing.T) {
	r := newSceneRecord(t, nil)
	r.stage, r.workers = &stage{record: r}, []*sceneWorker{{slots: 16}}
	r.lastTrue[workersDead] = time.Now().Add(-2 * present)
	r.lastTrue["failing mail"] = time.Now().Add(-2 * present)
	r.note("late hooli", true)

	type overview = *pb.GetOverviewResponse
	condition := func(p *pb.Problem) overview {
		return &pb.GetOverviewResponse{Conditions: []*pb.Problem{p}}
	}
	late := func(tenant string, severity pb.Severity) overview {
		p := problem.Of(problem.LateJobs, severity, &pb.ProblemSubject{Tenant: tenant})
		p.Obstacle = &pb.Obstacle{}
		return condition(p)
	}
	ledger := func(reason string) overview {
		part := &pb.DelayPart{Reason: reason, Duration: durationpb.New(time.Minute)}
		lane := &pb.Party{Overdue: 1, Delay: &pb.DelayAccount{Parts: []*pb.DelayPart{part}}}
		return &pb.GetOverviewResponse{Backlogs: []*pb.Party{lane}}
	}
	workers := func(used, slots int64) overview {
		return &pb.GetOverviewResponse{Workers: &pb.WorkerSummary{Used: used, Slots: slots, Summary: "."}}
	}
	longAgo := timestamppb.New(time.Now().Add(-2 * present))

	for o, isFalse := range map[overview]bool{
		condition(&pb.Problem{Kind: problem.LostWorkers}):                                  false,
		condition(&pb.Problem{Kind: problem.LostWorkers, Name: problem.MissingWorkers}):    true,
		condition(&pb.Problem{Kind: problem.FailingJobs, Name: "mail"}):                    true,
		condition(&pb.Problem{Kind: problem.FailingJobs, Name: "mail", LastTime: longAgo}): false,
		condition(&pb.Problem{Kind: problem.NoWorker}):                                     true,

		late("hooli", problem.Note): false, late("hooli", problem.Critical): true,
		late("acme", problem.Note): true,

		ledger("fault"): false, ledger("move"): true,

		workers(9, 16): false, workers(9, 14): true, workers(17, 16): true,
	} {
		if found := r.falsehoods(o); (len(found) > 0) != isFalse {
			t.Errorf("%v: found %v", o, found)
		}
	}

	for _, ago := range []time.Duration{time.Second, 40 * time.Second} {
		r.stage.sent = append(r.stage.sent, &invoice{at: time.Now().Add(-ago), rejection: "PAUSED"})
	}
	green := &pb.GetOverviewResponse{Verdict: &pb.Verdict{State: pb.VerdictState_VERDICT_STATE_KEPT}}
	if r.falsehoods(green) == nil {
		t.Error("a status may be green while a cell rejects every job")
	}

	two := &pb.GetOverviewResponse{Conditions: []*pb.Problem{{Summary: "One."}, {Summary: "Two."}}}
	if omissions(two, screen{text: "Two. One."}, two) == nil {
		t.Error("a screen may have an order of its own")
	}
}
