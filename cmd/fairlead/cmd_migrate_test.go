package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/clustercmd"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// migrating starts a fake server and the migration of acme in it.
func migrating(t *testing.T) *fakeServer {
	t.Helper()
	f := useFakeServer(t)
	got := runCommand(t, "migrate", "start", "acme", "--to-cell", "cell-b",
		"--rollback-window", "24h")
	got.want(failure.OK)
	return f
}

// On a terminal, the steps are redrawn in place, even across an election.
func TestMigrationIsDrawn(t *testing.T) {
	f := migrating(t)
	f.mu.Lock()
	f.moves.all[0].State = fairleadv1.MigrationState_MIGRATION_STATE_SEEDING
	f.mu.Unlock()
	got := runInTerminal(t, "", "migrate", "status", "acme", "--watch", "--interval", "10ms")
	got.wantStdout("cut-over").want(failure.OK,
		"acme: cell-a -> cell-b, seeding\n",
		"  ✓ 1. Checked the capacity and workers of cell-b\n",
		"  ● 2. Copying the jobs: 10000 of 20000 jobs, 17MiB, 8MiB/s, 4.0s left\n"+
			"       ████████████░░░░░░░░░░░░  50 %\n",
		"  ○ 3. Shadow cell-a to compare both copies\n",
		"\x1b[8A\r\x1b[J",
		"  ● 4. Fencing and draining batch jobs\n",
		"  ✓ 5. Fenced, drained and cut over interactive jobs (38ms)\n",
		"  ● 6. Keeping a copy in cell-a for rollback: can be reversed",
		"Next: the migration completes by itself; until then, you can undo it with: "+
			"fairlead migrate reverse --tenant acme",
	)
}

// On a terminal, each migrating tenant has a bar below the cell.
func TestEvacuationIsDrawn(t *testing.T) {
	migrating(t)
	got := runInTerminal(t, "", "cell", "evacuate", "cell-a", "--yes", "--watch", "--interval",
		"10ms")
	got.wantStdout("by migration").want(failure.OK,
		"\r\x1b[Jcell-a: evacuating, 0 tenants moved, 3 left",
		"  acme               ░░░░░░░░░░░░░░░░░░░░░░░░   0 %  to cell-b, declared\n", "\x1b[2A",
	)
}

// Polling continues for a limited time while the control plane has no leader.
func TestWatchSurvivesAnElection(t *testing.T) {
	f := migrating(t)
	for name, tc := range map[string]struct {
		step time.Duration // per reading of the clock
		want failure.Code
	}{
		"an election": {time.Millisecond, failure.OK},
		"an outage":   {clustercmd.FollowOutageMax, failure.Unreachable},
	} {
		t.Run(name, func(t *testing.T) {
			f.mu.Lock()
			f.moves.all[0].State = fairleadv1.MigrationState_MIGRATION_STATE_CATCHING_UP
			f.moves.leaderlessCalls = 0
			f.mu.Unlock()
			a, _, stderr := fakeApp("")
			now, began := fakeTime, false
			a.Now = func() time.Time {
				now = now.Add(tc.step)
				f.mu.Lock()
				defer f.mu.Unlock()
				if !began { // the migration has been found
					began, f.moves.leaderlessCalls = true, 2
				}
				return now
			}
			code := a.Execute(t.Context(),
				[]string{"migrate", "status", "acme", "--watch", "--interval", "10ms"})
			if code != tc.want ||
				!strings.Contains(stderr.String(), "the control plane has no leader") {
				t.Errorf("exit code %d: %s", code, stderr)
			}
		})
	}
}

// At a terminal, the effects are printed before the prompt, and declining changes nothing.
func TestReverseAsks(t *testing.T) {
	f := migrating(t)
	for answer, want := range map[string]failure.Code{"n\n": failure.Refused, "y\n": failure.OK} {
		f.mu.Lock()
		m := f.moves.all[0]
		m.State = fairleadv1.MigrationState_MIGRATION_STATE_CUT_OVER
		for _, l := range m.GetLanes() {
			l.Phase = fairleadv1.LanePhase_LANE_PHASE_MOVED
		}
		f.mu.Unlock()
		a, _, stderr := fakeApp(answer)
		a.Interactive = true
		code := a.Execute(t.Context(), []string{"migrate", "reverse", "acme"})
		if code != want ||
			!strings.HasPrefix(stderr.String(),
				"both classes go back; nothing is lost\nMove acme back? [y/N] ") {
			t.Errorf("%q ends with %d: %s", answer, code, stderr)
		}
		f.mu.Lock()
		reversing := f.moves.all[0].GetState() == fairleadv1.MigrationState_MIGRATION_STATE_REVERSING
		if reversing != (want == failure.OK) {
			t.Errorf("%q: reversing %v", answer, reversing)
		}
		f.mu.Unlock()
	}
}

// An interrupt ends only the wait, and prints the command that resumes it.
func TestAnInterruptLeavesTheMigration(t *testing.T) {
	f := migrating(t)
	f.mu.Lock()
	f.moves.all[0].Held = "lag"
	polls := f.count("GetMigration")
	f.mu.Unlock()
	ctx, cancel := context.WithCancelCause(t.Context())
	a, _, stderr := fakeApp("")
	code := make(chan failure.Code, 1)
	go func() {
		code <- a.Execute(ctx,
			strings.Fields("migrate start acme --to-cell cell-b --wait --interval 10ms"))
	}()
	limited, stop := context.WithTimeout(t.Context(), awaitMax)
	defer stop()
	if err := f.awaitCalls(limited, "GetMigration", polls+2); err != nil {
		t.Fatal(err)
	}
	cancel(failure.ErrInterrupted)
	got := <-code
	if got != failure.Interrupted ||
		!strings.Contains(stderr.String(),
			"Keep waiting with: fairlead migrate status --tenant acme --watch") {
		t.Errorf("exit code %d: %s", got, stderr)
	}
	if !strings.Contains(stderr.String(), "held: lag") {
		t.Errorf("the output does not say why the migration is held: %s", stderr)
	}
}
