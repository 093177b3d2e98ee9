package demo

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// All ports are distinct, and a directory keeps its layout.
func TestLayout(t *testing.T) {
	dir := t.TempDir()
	l, err := layoutOf(dir, failovers().agents())
	if err != nil {
		t.Fatal(err)
	}
	seen := map[int]bool{}
	for _, a := range l.Agents {
		for _, port := range []int{a.APIPort, a.RaftPort, a.GossipPort} {
			if port < launch.PortMin || port > launch.PortMax || seen[port] {
				t.Errorf("%s has the port %d", a.Name, port)
			}
			seen[port] = true
		}
	}
	again, err := layoutOf(dir, failovers().agents())
	if err != nil || !reflect.DeepEqual(again, l) {
		t.Errorf("again: %+v, %v", again, err)
	}
	_, err = layoutOf(dir, whaleBlueprint().agents())
	if err == nil || !strings.Contains(err.Error(), "belongs to another cluster") {
		t.Errorf("another cluster's layout: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, layoutFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := layoutOf(dir, failovers().agents()); err == nil {
		t.Error("a damaged layout was accepted")
	}
}

// sample returns an application with a few submissions, at times after began.
func sample(began time.Time, tenant Tenant) *clusterApp {
	at := func(d time.Duration) time.Time { return began.Add(d) }
	l := &ledger{}
	l.Add(traffic.Jobs{
		{Submitted: at(0), Answered: at(10 * time.Millisecond), ID: "a"},
		{Submitted: at(time.Second), Answered: at(4 * time.Second), ID: "b"},
		{Submitted: at(2 * time.Second), Answered: at(4500 * time.Millisecond), ID: "c"},
		{
			Submitted: at(3 * time.Second), Answered: at(3100 * time.Millisecond),
			Err: io.ErrUnexpectedEOF,
		},
		{Submitted: at(5 * time.Second)},
		{
			Tenant: 1, Submitted: at(3 * time.Second), Answered: at(time.Minute),
			ID: "another tenant's",
		},
	}...)
	const done = fairleadv1.JobState_JOB_STATE_SUCCEEDED
	l.listed([]*fairleadv1.Job{
		{Id: "a", State: done}, {Id: "b", State: done}, {Id: "c"}, {Id: "unknown", State: done},
	})
	return &clusterApp{ledger: l, tenant: tenant}
}

func TestTally(t *testing.T) {
	began := time.Unix(1_000, 0)
	l := sample(began, failovers().tenants[0])
	got := l.tally(began.Add(6 * time.Second))
	want := tally{
		Tenant: "acme", Cell: cellA, waiting: time.Second, Longest: traffic.Millis(3 * time.Second),
		Accepted: 3, Completed: 2, Errors: 1, firstError: io.ErrUnexpectedEOF,
	}
	if got != want || l.ledger.missing() != 2 {
		t.Errorf("%+v", got)
	}
	first, longest, ok := l.ledger.after(0, began.Add(1500*time.Millisecond))
	if !ok || first != 3*time.Second || longest != 3*time.Second {
		t.Errorf("after the kill: %v, %v, %v", first, longest, ok)
	}
	if _, _, ok := l.ledger.after(0, began.Add(2500*time.Millisecond)); ok {
		t.Error("a submission that failed was accepted")
	}
}

func TestFailoverReport(t *testing.T) {
	began := time.Unix(1_000, 0)
	const ms = traffic.Millis(time.Millisecond)
	s := &clusterDemo{formed: 1500 * time.Millisecond}
	r := &failoverReport{clusterReport: s.report("--cluster"), Failovers: []failover{{
		Log: "control", Killed: "control-2", Leader: "control-3", NewLeader: 1250 * ms,
		Tenants: []impact{{"globex", cellB, 5 * ms, 7 * ms}},
	}}}
	for _, tenant := range failovers().tenants {
		r.add(sample(began, tenant).tally(began))
	}
	n := r.Jobs
	if n.Completed != 4 || n.Errors != 2 || !strings.Contains(r.Problem().Error(), "2 of 6") {
		t.Errorf("%+v: %v", n, r.Problem())
	}
	err := (&failoverReport{Tenants: r.Tenants}).Problem()
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("an error in the unaffected cell gives %v", err)
	}
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"accepted": 6`, `"lost": 2`, `"formed_ms": 1500`, `"new_leader_ms": 1250`,
		`"first_accepted_ms": 5`, `"longest_submission_ms": 7`, `"cell": "cell-b"`,
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the object lacks %s:\n%s", want, text)
		}
	}
	for _, width := range []int{0, 20, 100} {
		text := r.Text(width)
		for _, want := range []string{
			"Lost      2", "control-2,", "acme in cell-a saw 1 errors.", "--keep",
		} {
			if !strings.Contains(text, want) {
				t.Errorf("the text lacks %q:\n%s", want, text)
			}
		}
	}
}

// The view fits the terminal. If there is enough space, events do not change its height.
func TestClusterFrameFits(t *testing.T) {
	s := newClusterDemo(Config{}, failovers(), nil)
	s.leaders[cellA], s.killed = "cell-a-1", "control-1"
	for _, tenant := range failovers().tenants {
		s.tenants = append(s.tenants, sample(time.Unix(1_000, 0), tenant))
	}
	height := 0
	for range 20 {
		s.logf("%s", strings.Repeat("something happened ", 10))
		if got := strings.Count(s.Frame("Ctrl-C stops.", 80, 50), "\n"); height == 0 {
			height = got
		} else if got != height {
			t.Fatalf("the view has %d lines, and had %d", got, height)
		}
	}
	for _, height := range []int{1, 3, 10, 24} {
		got := strings.Count(s.Frame("Ctrl-C stops.", 80, height), "\n") + 1
		if got > max(1, height-1) {
			t.Errorf("%d lines on a terminal of %d", got, height)
		}
	}
}

// Long events wrap to the terminal's width instead of being truncated.
func TestLongEventsWrap(t *testing.T) {
	const said = "placement (watch): the tenant whale has had at least 20 % of the load of pool " +
		"for 3 consecutive hours (the whale threshold is 6) (hours of 3s each)"
	for _, width := range []int{40, 80, 200} {
		rows := lastRows([]string{"  1.0 s  one", " 20.0 s  " + said}, width)
		if len(rows) < 2 || rows[0] != "  1.0 s  one" {
			t.Fatalf("%d columns: %q", width, rows)
		}
		for _, row := range rows {
			if len(row) > width {
				t.Errorf("%d columns: %q", width, row)
			}
		}
		got := strings.Join(strings.Fields(strings.Join(rows[1:], " ")), " ")
		if got != "20.0 s "+said {
			t.Errorf("%d columns: %q", width, got)
		}
	}
}

func TestBoardPrintsEachLineOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		b := newBoard("Title", func() string {
			return tenantText(tally{
				Tenant: "acme", Accepted: 3, Completed: 2, waiting: 2 * time.Second,
			})
		})
		for _, event := range []string{"one", "two"} {
			b.logf("%s", event)
			time.Sleep(progressInterval)
			b.Say(&out)
			b.Say(&out)
		}
		want := "Title\n  0.0 s  one\n  2.0 s  two\n" +
			"  4.0 s  acme: 3 accepted, 2 completed, 0 errors, waiting for 2.00 s\n"
		if out.String() != want {
			t.Errorf("got:\n%s\nwant:\n%s", &out, want)
		}
	})
}

// The user's own directory must never be removed.
func TestOnlyTemporaryStateIsRemoved(t *testing.T) {
	for c, want := range map[Config]string{
		{}:                               "state",
		{Keep: true}:                     "",
		{Cluster: true, Keep: true}:      "state",
		{Cluster: true, Folder: "state"}: "",
		{Whale: true, Folder: "state"}:   "",
	} {
		if got := c.scratch("state"); got != want {
			t.Errorf("%+v removes %q, want %q", c, got, want)
		}
	}
}
