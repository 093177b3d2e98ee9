package summary

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

var noon = time.Date(2030, 12, 15, 12, 0, 0, 0, time.UTC)

func secondsAgo(n int) *timestamppb.Timestamp {
	return timestamppb.New(noon.Add(-time.Duration(n) * time.Second))
}

// situation builds a cell's response.
type situation struct{ *pb.GetSituationResponse }

// sharingCell returns a cell that shares two workers of eight slots.
func sharingCell(name string) situation {
	return situation{&pb.GetSituationResponse{
		Health: &pb.Health{}, SharedSlots: map[string]int64{"s1": 8, "s2": 8},
		Cell: &pb.CellOverview{
			Cell: name, State: Kept, Workers: 2, WorkersShared: 2, Slots: 8, SlotsConnected: 16,
			UsedInteractive: 5, KnownSince: secondsAgo(3600),
		},
	}}
}

func (s situation) withoutWorkers() situation {
	s.SharedSlots = nil
	s.Cell = &pb.CellOverview{Cell: s.Cell.Cell, State: Kept, Waiting: 30, KnownSince: secondsAgo(3600)}
	return s
}

func (s situation) subject(count int64) *pb.ProblemSubject {
	return &pb.ProblemSubject{Cell: s.Cell.Cell, Tenant: "in-" + s.Cell.Cell, JobId: "job_1", Count: count}
}

func (s situation) problem(kind pb.ProblemKind, severity pb.Severity, name string) situation {
	p := problem.Of(kind, severity, s.subject(10))
	p.Name, p.Total = name, 1000
	s.Health.Problems = append(s.Health.Problems, p)
	return s
}

// late adds ten late jobs.
func (s situation) late(severity pb.Severity, reason, name string) situation {
	p := problem.Of(problem.LateJobs, severity, s.subject(10))
	p.Name, p.StartTime = fmt.Sprint(reason, name, severity), secondsAgo(40)
	p.Obstacle = &pb.Obstacle{
		Reason: reason, Name: name, LateJobs: 10, WaitLongest: durationpb.New(45 * time.Second),
	}
	s.Observations = append(s.Observations, p)
	return s
}

func (s situation) incident(cause string) situation {
	s.Incidents = append(s.Incidents, &pb.Incident{
		Cell: s.Cell.Cell, Cause: cause, StartTime: secondsAgo(300), LastTime: secondsAgo(12),
		LateJobs: 70, TenantsHarmed: 1,
		Parties: []*pb.Party{{Tenant: "in-" + s.Cell.Cell, Role: Affected}},
	})
	return s
}

// detail sets the detail of the latest observation's subject.
func (s situation) detail(text string) situation {
	s.Observations[len(s.Observations)-1].Subjects[0].Detail = text
	return s
}

// onlyOf sets the tenant of the latest observation.
func (s situation) onlyOf(tenant string) situation {
	s.Observations[len(s.Observations)-1].Subjects[0].Tenant = tenant
	return s
}

// inBatch moves the latest incident to the batch class.
func (s situation) inBatch() situation {
	s.Incidents[len(s.Incidents)-1].Class = pb.Class_CLASS_BATCH
	return s
}

func (s situation) failures(name string, failed, total int64, lastAgo int) situation {
	p := problem.Of(problem.FailingJobs, problem.Note, s.subject(failed))
	p.Name, p.Count, p.Total, p.Retried = name, failed, total, failed
	p.LastTime, p.Detail = secondsAgo(lastAgo), "HTTP 503"
	s.Observations = append(s.Observations, p)
	return s
}

// event adds the latest change of a worker. One that has gone joined long ago, unless joinedAgo is set.
func (s situation) event(worker, change string, ago int, joinedAgo ...int) situation {
	joined := append(joinedAgo, map[bool]int{true: ago, false: 3600}[change == "joined"])[0]
	s.WorkerEvents = append(s.WorkerEvents, &pb.WorkerEvent{
		Session: worker, Worker: worker, Slots: 8, Change: change,
		Time: secondsAgo(ago), JoinTime: secondsAgo(joined),
	})
	return s
}

func (s situation) rejected(tenants int64, reason string) situation {
	s.Census = &pb.TenantCensus{Active: 2 * tenants, Groups: []*pb.TenantGroup{{
		Rejected: true, Reason: reason, Tenants: tenants, Examples: []*pb.ProblemSubject{s.subject(1)},
	}}}
	return s
}

func overviewOf(cells ...situation) *pb.GetOverviewResponse {
	var responses []*pb.GetSituationResponse
	for _, c := range cells {
		responses = append(responses, c.GetSituationResponse)
	}
	return Overview(noon, responses, nil)
}

// The census remembers tenants for a while after they have caught up.
func TestTenantsThatWereLateMakeNoFloodAProblem(t *testing.T) {
	s := sharingCell("a").late(problem.Note, problem.SlotsReason, "")
	s.Census = &pb.TenantCensus{Active: 5, Groups: []*pb.TenantGroup{{
		Reason: "too_few_workers", Tenants: 4, Examples: []*pb.ProblemSubject{{Tenant: "acme", Count: 1}},
	}}}

	got := map[pb.ProblemKind]pb.Severity{}
	for _, p := range overviewOf(s).Conditions {
		got[p.Kind] = p.Severity
	}
	if got[problem.LateJobs] != problem.Note || got[problem.TenantsAffected] != problem.Warning {
		t.Errorf("the conditions have the severities %v", got)
	}
}

func TestConditions(t *testing.T) {
	const warning, critical, note = problem.Warning, problem.Critical, problem.Note
	both := func(build func(situation) situation) []situation {
		return []situation{build(sharingCell("a")), build(sharingCell("b"))}
	}

	for name, c := range map[string]struct {
		cells []situation
		want  []string // for each condition, its sign and some parts of its texts
	}{
		"retries spend a budget": {
			both(func(s situation) situation {
				return s.incident("budget_drained").late(warning, "budget", "mail").
					problem(problem.ExhaustedBudget, warning, "mail").
					problem(problem.FailingJobs, warning, "mail.send").failures("mail.send", 80, 88, 1)
			}),
			[]string{
				"!|160 of 176 attempts failed in the last minute|HTTP 503|operation pause mail.send",
				"▲|20 jobs of in-a and 1 other tenant are late, by up to 45 s|budget get mail",
			},
		},
		"an idle budget beside one that delays jobs": {
			[]situation{
				sharingCell("a").late(note, "budget", "mail").problem(problem.ExhaustedBudget, warning, "mail").
					problem(problem.ExhaustedBudget, warning, "shops"),
			},
			[]string{"!|for the budget mail"},
		},
		"failures have stopped": {
			[]situation{
				sharingCell("a").problem(problem.FailingJobs, warning, "mail").failures("mail", 0, 0, 70),
			},
			[]string{"!|10 of 1,000 attempts failed.|The last failure was at 11:58:50|job logs"},
		},
		"an outage is not yet a problem": {
			both(func(s situation) situation { return s.failures("mail", 30, 100, 1) }),
			[]string{"•|60 of 200 attempts failed in the last minute"},
		},
		"sporadic failures": {
			both(func(s situation) situation { return s.failures("mail", 30, 1000, 1) }), nil,
		},
		"no worker at all": {
			both(func(s situation) situation {
				s = s.withoutWorkers().incident("no_worker").incident("no_worker")
				for _, operation := range []string{"mail", "pdf", "sms", "sync"} {
					s = s.problem(problem.NoWorker, warning, operation).late(warning, "no_worker", operation)
				}
				return s.event("w1", "silent", 50)
			}),
			[]string{"▲|No worker is connected, and 80 jobs are waiting. 80 jobs are late"},
		},
		"no worker for one operation": {
			both(func(s situation) situation {
				return s.incident("no_worker").problem(problem.NoWorker, warning, "pdf").
					late(warning, "no_worker", "pdf")
			}),
			[]string{"▲|No worker offers pdf|20 jobs are late|misspelling"},
		},
		"a cell still counts on the dead worker that holds its jobs": {
			[]situation{
				sharingCell("a").problem(problem.NoWorker, warning, "pdf").late(note, "no_worker", "pdf"),
				sharingCell("b").late(note, "no_worker", "pdf"),
			},
			[]string{"!|pdf; 20 jobs of in-a and 1 other tenant are waiting. 20 jobs are late"},
		},
		"that cell has the other part of a split tenant": {
			[]situation{
				sharingCell("a").problem(problem.NoWorker, warning, "pdf").late(note, "no_worker", "pdf"),
				sharingCell("b").late(note, "no_worker", "pdf").onlyOf("in-a"),
			},
			[]string{"!|pdf; 20 jobs of in-a are waiting. 20 jobs are late"},
		},
		"only one cell has confirmed a hang": {
			[]situation{
				sharingCell("a").problem(problem.OperationHangs, warning, "pdf"),
				sharingCell("b").late(note, "operation_hangs", "pdf"),
			},
			[]string{"!|limited; 20 jobs of in-a and 1 other tenant are waiting. 10 jobs are late"},
		},
		"a flood beside its victims": {
			[]situation{
				sharingCell("a").late(note, "slots", ""),
				sharingCell("b").incident("neighbour").late(warning, "slots", ""),
			},
			[]string{"▲|10 jobs of in-b are late|incident --cell b", "•|10 jobs of in-a are late"},
		},
		"an incident outlasts its late jobs": {
			both(func(s situation) situation { return s.incident("fault") }),
			[]string{"▲|140 jobs|the last one was seen at 11:59:48"},
		},
		"a pause": {
			[]situation{sharingCell("a").late(note, "paused", "").detail("The pause began at noon.")},
			[]string{"because an operator has paused|The pause began at noon."},
		},
		"one tenant was late in both classes": {
			[]situation{sharingCell("a").incident("fault").inBatch().incident("fault")},
			[]string{"▲|140 jobs of in-a missed the SLO."},
		},
		"a shared worker is silent": {
			[]situation{
				sharingCell("a").event("w1", "left", 20), sharingCell("b").event("w1", "silent", 25),
			},
			[]string{"•|The workers have 16 slots, down from at least 24: w1 fell silent."},
		},
		"jobs wait for the missing slots": {
			[]situation{sharingCell("a").event("w1", "silent", 25).incident("fault").late(warning, "slots", "")},
			[]string{"▲|down from at least 24", "▲|for a slot"},
		},
		"a silent worker was replaced": {
			both(func(s situation) situation { return s.event("w1", "silent", 25).event("w3", "joined", 24) }),
			nil,
		},
		"a deploy kills a worker that it has replaced": {
			both(func(s situation) situation { return s.event("w3", "joined", 50).event("w1", "silent", 20) }),
			nil,
		},
		"a worker dies long after a scale-up": {
			both(func(s situation) situation { return s.event("w3", "joined", 200).event("w1", "silent", 20) }),
			[]string{"•|down from at least 24"},
		},
		"one tenant's bad jobs beside a stray failure": {
			[]situation{sharingCell("a").failures("mail", 60, 60, 1), sharingCell("b").failures("mail", 1, 31, 1)},
			[]string{"•|61 of 91 attempts|job logs"},
		},
		"one of two new workers dies": {
			[]situation{sharingCell("a").event("w1", "silent", 20, 51).event("w2", "joined", 50)},
			[]string{"•|down from at least 24"},
		},
		"a crash loop has ended": {
			[]situation{
				sharingCell("a").event("w1", "silent", 300).event("w2", "silent", 200, 290).
					event("w3", "silent", 100, 190).event("w4", "joined", 90),
			},
			nil,
		},
		"shared workers keep dying": {
			both(func(s situation) situation { return s.problem(problem.LostWorkers, warning, s.Cell.Cell) }),
			[]string{"!|at least 10 times|2,000 attempts"},
		},
		"workers scale down too far": {
			[]situation{sharingCell("a").event("w1", "left", 25).incident("fault").late(warning, "slots", "")},
			[]string{"▲|down from at least 24: w1 disconnected", "▲|for a slot"},
		},
		"a slow deploy beside late jobs": {
			[]situation{
				sharingCell("a").event("w3", "joined", 300).event("w1", "left", 25).incident("fault").
					late(warning, "slots", ""),
			},
			[]string{"▲|for a slot"},
		},
		"half of the tenants cannot submit": {
			[]situation{sharingCell("a").rejected(6, "CELL_DRAINING")},
			[]string{"•|6 tenants cannot submit|CELL_DRAINING"},
		},
		"workers scale down": {
			both(func(s situation) situation { return s.event("w1", "left", 25) }), nil,
		},
	} {
		got := overviewOf(c.cells...).Conditions
		if len(got) != len(c.want) {
			t.Errorf("%s: %v", name, got)
			continue
		}

		for i, p := range got {
			sign := map[pb.Severity]string{critical: "▲", warning: "!", note: "•"}[p.Severity]
			text := strings.Join([]string{sign, p.Summary, p.Detail, p.Advice, p.Command}, " ")
			for part := range strings.SplitSeq(c.want[i], "|") {
				if !strings.Contains(text, part) {
					t.Errorf("%s: %q lacks %q", name, text, part)
				}
			}
		}
	}
}

// randomCell returns a cell with any mix of problems and observations. cause is that of its incident.
func randomCell(seed uint64, name, cause string) situation {
	random := rand.New(rand.NewPCG(seed, uint64(name[0])))
	s := sharingCell(name)
	for _, add := range []func(){
		func() { s.withoutWorkers() },
		func() { s.incident(cause) },
		func() { s.late(problem.Warning, "slots", "") },
		func() { s.late(problem.Note, "running_cap", "") },
		func() { s.late(problem.Note, "budget", "db") },
		func() { s.late(problem.Warning, "operation_floods", "sync") },
		func() { s.problem(problem.ExhaustedBudget, problem.Warning, "db") },
		func() { s.problem(problem.OperationFloods, problem.Warning, "sync") },
		func() { s.problem(problem.NoWorker, problem.Warning, "pdf") },
		func() { s.problem(problem.FailingJobs, problem.Warning, "mail") },
		func() { s.problem(problem.StalledWrites, problem.Critical, "") },
		func() { s.failures("mail", 50, 60, 2) },
		func() { s.event("w1", "silent", 9) },
	} {
		if random.IntN(5) == 0 {
			add()
		}
	}
	return s
}

func TestConditionsAgreeWithTheProblemsWhateverTheCause(t *testing.T) {
	for seed := range uint64(500) {
		play := func(cause string) *pb.GetOverviewResponse {
			return overviewOf(randomCell(seed, "a", cause), randomCell(seed, "b", cause))
		}
		o := play("fault")

		green := !slices.ContainsFunc(o.Health.Problems, func(p *pb.Problem) bool {
			return !problem.Contained(p.Kind)
		})
		if (o.Verdict.State == Kept) != green {
			t.Fatalf("seed %d: the state is %v beside %v", seed, o.Verdict.State, o.Health)
		}

		inOrder := func(a, b *pb.Problem) int { return section(a) - section(b) }
		if !slices.IsSortedFunc(o.Conditions, inOrder) {
			t.Fatalf("seed %d: out of order: %v", seed, o.Conditions)
		}

		sameText := func(a, b *pb.Problem) bool {
			return a.Summary == b.Summary && a.Detail == b.Detail && a.Command == b.Command
		}
		for _, cause := range []string{"neighbour", "too_few_workers", "budget_drained"} {
			if other := play(cause); !slices.EqualFunc(o.Conditions, other.Conditions, sameText) {
				t.Fatalf("seed %d: the cause %s turns %v into %v", seed, cause, o.Conditions, other.Conditions)
			}
		}
	}
}

func TestSharedWorkersCountOnce(t *testing.T) {
	w := overviewOf(sharingCell("a").event("w3", "joined", 5).event("w1", "silent", 9),
		sharingCell("b").event("w3", "joined", 5).event("w1", "left", 9)).Workers

	const want = "Workers: 2 connected; 10 of 16 slots are in use. w1 fell silent at 11:59:51. " +
		"w3 joined at 11:59:55."
	if w.Summary != want || w.Connected != 2 || w.Slots != 16 || len(w.Events) != 2 {
		t.Error(w)
	}
}

// A worker that is killed while it is idle looks the same as one that stops in good order.
func TestAWorkerThatIsGoneIsOnlySaidToHaveDisconnected(t *testing.T) {
	w := overviewOf(sharingCell("a").event("w1", "left", 9)).Workers
	if !strings.Contains(w.Summary, " w1 disconnected at 11:59:51.") {
		t.Error(w.Summary)
	}
}

func TestAnIncidentLeavesSpaceForTheLargestBacklog(t *testing.T) {
	all := []*pb.Party{{Tenant: "hooli", Waiting: 1388}}
	for i := range 30 {
		all = append(all, &pb.Party{Tenant: fmt.Sprint(i), Role: Affected, Waiting: 3, Overdue: 2})
	}

	if listed := listBacklogs(all); len(listed) != listedMax || listed[listedMax-1].Tenant != "hooli" {
		t.Error(listed)
	}
}

// A tenant that sends mail and then reports has a longer mean run time, although no job has slowed.
func TestAWaitForOneKindOfWorkerQuotesNoTenantsRunTime(t *testing.T) {
	for _, c := range []struct {
		waitsFor, slower string
		quoted           bool
	}{{"", "tenant", true}, {"report", "operation", true}, {"report", "tenant", false}} {
		s := sharingCell("a").late(problem.Warning, problem.SlotsReason, c.waitsFor)
		s.Changes = &pb.Changes{Rows: []*pb.Change{{
			Kind: c.slower, Name: "x", Cell: "a", Changed: []string{"run_time"},
			Now:   &pb.ChangeFigures{RunTime: durationpb.New(9 * time.Second)},
			Usual: &pb.ChangeFigures{RunTime: durationpb.New(time.Second)},
		}}}

		got := fmt.Sprint(problem.Conditions(overviewOf(s)))
		if strings.Contains(got, "jobs of x have taken") != c.quoted {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestAWaitForOneKindOfWorkerQuotesNoOtherKindsOperation(t *testing.T) {
	for slower, quoted := range map[string]bool{
		"report": true, "export.csv": true, "mail": false, "unlisted": false,
	} {
		s := sharingCell("a").late(problem.Warning, problem.SlotsReason, "report")
		s.WorkerKinds = []*pb.WorkerKind{
			{Id: "1", Operations: []string{"report", "export.*"}, OperationsTotal: 2, Slots: 8},
			{Id: "2", Operations: []string{"mail", "push", "sms"}, OperationsTotal: 4, Slots: 8},
		}
		s.Changes = &pb.Changes{Rows: []*pb.Change{{
			Kind: "operation", Name: slower, Cell: "a", Changed: []string{"run_time"},
			Now:   &pb.ChangeFigures{RunTime: durationpb.New(9 * time.Second)},
			Usual: &pb.ChangeFigures{RunTime: durationpb.New(time.Second)},
		}}}

		got := fmt.Sprint(problem.Conditions(overviewOf(s)))
		if strings.Contains(got, "jobs of "+slower+" have taken") != quoted {
			t.Errorf("%s is slower: got %s", slower, got)
		}
	}
}

func TestNoHolderIsNamedWhileSlotsMayBeOnALostWorker(t *testing.T) {
	for change, named := range map[string]bool{"joined": true, "silent": false, "left": false} {
		s := sharingCell("a").late(problem.Note, "slots", "").event("w1", change, 20)
		s.Backlogs = []*pb.Party{{Cell: "a", Tenant: "acme", SlotsHeld: 5}}

		o := overviewOf(s)
		if strings.Contains(fmt.Sprint(o.Conditions), "acme hold") != named {
			t.Errorf("%s: got %v", change, o.Conditions)
		}
	}
}
