package worker

import (
	"strconv"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// A Lease is opened for capacity that no Report will fill, or that the last one did not.
func TestWantsLease(t *testing.T) {
	for name, tt := range map[string]struct {
		held   int
		ended  int
		change func(l *ledger)
		want   bool
	}{
		"nothing held":      {want: true},
		"some room":         {held: 2, want: true},
		"no capacity":       {held: 3},
		"one is open":       {change: func(l *ledger) { l.leasing = true }},
		"draining":          {change: func(l *ledger) { l.draining = true }},
		"a Report will ask": {held: 2, ended: 1},
		"a Report asks": {held: 2, change: func(l *ledger) {
			l.home.reports.open(0, 1)
		}},
		"a Report does not ask": {
			held: 2, change: func(l *ledger) { l.home.reports.open(0, 0) }, want: true,
		},
		"the last Report brought nothing": {
			held: 2, ended: 1, change: func(l *ledger) { l.home.starved = true }, want: true,
		},
		"nothing, but no capacity is left": {held: 3, ended: 1, change: func(l *ledger) {
			l.home.starved = true
		}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLedger(3, newVisit(assignment{}, nil))
			var leases []*fairleadv1.JobLease
			for i := range tt.held {
				leases = append(leases, &fairleadv1.JobLease{JobId: string(rune('a' + i))})
			}
			l.grant(l.home, leases, time.Time{}, time.Minute)
			for range tt.ended {
				a := l.next(time.Time{})
				l.end(a, reportOf(a.lease, Outcome{Verdict: VerdictSuccess}))
			}
			if tt.change != nil {
				tt.change(&l)
			}
			if got := l.wantsLease(); got != tt.want {
				t.Errorf("wantsLease = %v", got)
			}
		})
	}
}

func TestSharedReportsRefillASmallerWindowExactly(t *testing.T) {
	const held, reportSize = 200, 50
	for capacity := 1; capacity <= held; capacity++ {
		l := newLedger(capacity, newVisit(assignment{shared: true}, nil))
		l.visit.links = &links{gateway: &client.Conn{}}
		cells := []*pipeline{l.visit.pipeline("a"), l.visit.pipeline("b")}
		for i := range held {
			leases := []*fairleadv1.JobLease{{JobId: strconv.Itoa(i)}}
			l.grant(cells[i/reportSize%len(cells)], leases, time.Time{}, time.Minute)
		}

		requested := 0
		for range held {
			a := l.next(time.Time{})
			l.end(a, reportOf(a.lease, Outcome{Verdict: VerdictSuccess}))
			if p := a.pipeline; len(p.ended) == reportSize {
				credit := l.refill(p, l.takeEnded(p, 1))
				p.reports.open(reportSize, credit)
				requested += credit
			}
		}
		if requested != capacity {
			t.Fatalf("the Reports request %d jobs for a capacity of %d", requested, capacity)
		}
	}
}

// The end of a revoked lease is reported, even while an open Lease lists it.
func TestRevokedLeasesAreReported(t *testing.T) {
	l := newLedger(3, newVisit(assignment{}, nil))
	l.grant(l.home, []*fairleadv1.JobLease{{JobId: "running"}, {JobId: "queued"}},
		time.Time{}, time.Minute)
	running := l.next(time.Time{})
	released := func(id string) {
		t.Helper()
		back := l.takeEnded(l.home, 1)
		if len(back) != 1 || back[0].key.job != id || back[0].report.verdict != VerdictRelease {
			t.Fatalf("reported %v, want the release of %s", back, id)
		}
		l.settle(back)
	}
	l.revoke(&fairleadv1.LeaseRef{JobId: "running"})
	l.revoke(&fairleadv1.LeaseRef{JobId: "queued"})
	released("queued")
	if list := l.extendable(l.home); len(list) != 1 || list[0] != running {
		t.Errorf("extends %v, want the lease whose handler is still stopping", list)
	}
	l.end(running, reportOf(running.lease, Outcome{Verdict: VerdictSuccess}))
	released("running")
	if l.next(time.Time{}) != nil || l.room() != 3 {
		t.Errorf("still held: %v", l.held)
	}
}

// A recalled job is released if it has not started, and otherwise continues.
func TestRecall(t *testing.T) {
	l := newLedger(3, newVisit(assignment{}, nil))
	l.grant(l.home, []*fairleadv1.JobLease{{JobId: "a"}, {JobId: "b"}, {JobId: "c"}},
		time.Time{}, time.Minute)
	running := l.next(time.Time{})
	for id, want := range map[string]bool{"a": false, "b": true, "none": false} {
		if l.recall(&fairleadv1.LeaseRef{JobId: id}) != want ||
			l.recall(&fairleadv1.LeaseRef{JobId: id}) {
			t.Errorf("%s was handed back: %v", id, !want)
		}
	}
	back := l.takeEnded(l.home, 1)
	if len(back) != 1 || back[0].key.job != "b" || back[0].report.verdict != VerdictRelease {
		t.Errorf("reported %v", back)
	}
	if a := l.next(time.Time{}); a == nil || a.key.job != "c" || running.phase != phaseRunning {
		t.Errorf("%v is next", a)
	}
}

// An older cell may not know a resource. The job would otherwise run again after every rejection.
func TestRejectedUsageCostsNoOutcome(t *testing.T) {
	why := &fairleadv1.Rejection{Reason: rejection.ReasonBadField, Field: "outcomes[0].resources"}
	for _, out := range []Outcome{
		{Verdict: VerdictSuccess, Result: client.Encode(7)},
		{Verdict: VerdictSuccess},
		{Verdict: VerdictFailure, Error: "no"},
	} {
		l := newLedger(1, newVisit(assignment{}, nil))
		l.grant(l.home, []*fairleadv1.JobLease{{JobId: "a"}}, time.Time{}, time.Minute)
		a := l.next(time.Time{})
		want := out.proto(a.lease)
		out.Used[0] = 1
		l.end(a, reportOf(a.lease, out))
		l.settle(l.takeEnded(l.home, 1))

		if !l.amend(a, why) || !proto.Equal(a.report.outcome, want) {
			t.Errorf("the next outcome is %v, want %v", a.report.outcome, want)
		}
	}
}
