package engine_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

func logOf(text string) engine.Log {
	return engine.Log{Text: engine.Payload{Kind: engine.PayloadData, Data: []byte(text)}}
}

func historyCell(t *testing.T, change func(*engine.Limits)) *testCell {
	return tieredCell(t, func(l *engine.Limits) {
		l.AttemptHistory, l.CrashesMax = true, 3
		change(l)
	})
}

// attemptsRun applies random facts to one job, and remembers every attempt in full.
type attemptsRun struct {
	*testCell

	d      *rand.Rand
	id     cell.JobID
	all    []engine.Attempt
	tokens []engine.Token
}

func (r *attemptsRun) step(tenant cell.TenantID) {
	j := r.s.Job(r.id)
	switch roll := r.d.IntN(10); {
	case roll == 0 && len(r.all) > 0:
		r.log()
	case roll == 1 && !j.State.Ended():
		if j.State == engine.Leased {
			last := &r.all[len(r.all)-1]
			last.Outcome, last.Ran = engine.AttemptCancelled, r.now.Sub(last.Started)
		}
		r.must(&engine.CancelFact{ID: r.id, Tenant: tenant})
	case roll == 2 && j.Lost > 0 && j.Resumes(j.Lease.Token):
		last := &r.all[len(r.all)-1]
		last.Outcome, last.Ran, last.Log = engine.AttemptRunning, 0, engine.Log{}
		r.must(&engine.GrantFact{ID: r.id, Lease: engine.Lease{Token: j.Lease.Token}, Resume: true})
	case j.State == engine.Ready:
		lease := engine.Lease{
			Worker: fmt.Sprint("w", r.d.IntN(2)), Token: engine.Token{Nonce: r.d.Uint64()},
		}
		r.must(&engine.GrantFact{ID: r.id, Lease: lease})
		r.tokens = append(r.tokens, r.s.Job(r.id).Lease.Token)
		r.all = append(r.all, engine.Attempt{
			Number: int32(len(r.tokens)), Outcome: engine.AttemptRunning,
			Worker: lease.Worker, Started: r.now,
		})
	case j.State == engine.Leased:
		r.outcome(j.Lease.Token)
	case j.State.Ended() && j.State != engine.Succeeded:
		r.must(&engine.RetryFact{ID: r.id, Tenant: tenant})
	}
}

func (r *attemptsRun) outcome(token engine.Token) {
	f := &engine.OutcomeFact{
		ID: r.id, Token: token, Ran: time.Duration(r.d.IntN(1e9)), WakeAt: r.now + second,
	}
	last := &r.all[len(r.all)-1]
	last.Outcome = engine.AttemptFailed + engine.AttemptOutcome(r.d.IntN(7))
	if r.d.IntN(30) == 0 {
		last.Outcome = engine.AttemptSucceeded
	}
	f.Kind = map[engine.AttemptOutcome]engine.OutcomeKind{
		engine.AttemptSucceeded: engine.OutcomeSuccess,
		engine.AttemptReleased:  engine.OutcomeRelease,
		engine.AttemptLost:      engine.OutcomeLoss, engine.AttemptCrashed: engine.OutcomeCrash,
		engine.AttemptPreempted: engine.OutcomePreempt,
	}[last.Outcome]
	if f.Kind == engine.OutcomeNone {
		f.Kind, f.Error = engine.OutcomeFailure, []string{"", "refused", "no route"}[r.d.IntN(3)]
		f.TimedOut = last.Outcome == engine.AttemptTimedOut
		f.Throttled = last.Outcome == engine.AttemptThrottled
	}
	last.Ran, last.Error = f.Ran, f.Error
	r.must(f)
}

// log sends the log of any attempt, sometimes with a wrong token.
func (r *attemptsRun) log() {
	at, forged := r.d.IntN(len(r.all)), r.d.IntN(5) == 0
	f := &engine.LogFact{ID: r.id, Token: r.tokens[at], Log: logOf(fmt.Sprint("line ", r.d.Int()))}
	f.Log.Truncated = r.d.IntN(2) == 0
	if forged {
		f.Token.Nonce++
	}
	r.entry(&engine.Entry{Facts: []engine.Fact{f}})
	a := &r.all[at]
	interrupted := a.Outcome == engine.AttemptTimedOut || a.Outcome >= engine.AttemptLost
	if !forged && a.Outcome != engine.AttemptRunning && (interrupted || at == len(r.all)-1) {
		a.Log = f.Log
	}
}

func attemptsText(all []engine.Attempt) (text string) {
	for _, a := range all {
		text += fmt.Sprintln(a.Number, a.Outcome, a.Worker, a.Started, a.Ran, a.Error,
			string(a.Log.Text.Data), a.Log.Truncated, a.Log.Dropped)
	}
	return text
}

// keptAttempts returns the first attempt, the last, and the best of those in between.
func keptAttempts(all []engine.Attempt, keepFailures bool) []engine.Attempt {
	if len(all) <= engine.AttemptsKept {
		return all
	}
	rank := map[engine.AttemptOutcome]int{}
	if keepFailures {
		rank = map[engine.AttemptOutcome]int{
			engine.AttemptFailed: 2, engine.AttemptTimedOut: 2, engine.AttemptCrashed: 2,
			engine.AttemptLost: 1, engine.AttemptThrottled: 1, engine.AttemptCancelled: 1,
		}
	}
	kept := slices.Clone(all[1 : len(all)-1])
	slices.SortStableFunc(kept, func(a, b engine.Attempt) int {
		return rank[a.Outcome] - rank[b.Outcome]
	})
	kept = append(kept[len(kept)-engine.AttemptsKept+2:], all[0], all[len(all)-1])
	slices.SortFunc(kept, func(a, b engine.Attempt) int { return int(a.Number - b.Number) })
	return kept
}

func TestAttemptsModel(t *testing.T) {
	longest := 0
	for seed := range uint64(60) {
		keepFailures := seed%3 > 0
		x := historyCell(t, func(l *engine.Limits) { l.KeepFailures = keepFailures })
		if seed%2 == 0 {
			x.s.ShelveAll()
		}
		f := linked(1, nil)
		f.Spec.Retry.AttemptsMax, f.Spec.Retention = 4, 24*time.Hour
		x.must(f)
		r := &attemptsRun{testCell: x, d: rand.New(rand.NewPCG(seed, 1)), id: f.ID}
		for i := range 120 {
			x.pass(600 * time.Millisecond)
			r.step(f.Tenant)
			want := keptAttempts(r.all, keepFailures)
			s := x.s
			if i%10 == 0 {
				var err error
				s, err = engine.Restore(engine.DefaultLimits(), bytes.NewReader(snapshotOf(t, x.s)))
				if err != nil || s.Hash() != x.s.Hash() {
					t.Fatalf("seed %d: the restored state differs: %v", seed, err)
				}
			}
			j := s.Job(f.ID)
			if !keepFailures && (j.State == engine.Leased || j.State == engine.Succeeded) {
				continue // its last attempt is not stored, and is shown by the current rule
			}
			got := attemptsText(s.Job(f.ID).Attempts())
			if got != attemptsText(want) || s.Check() != nil {
				t.Fatalf("seed %d, step %d: %v\ngot\n%swant\n%s",
					seed, i, s.Check(), got, attemptsText(want))
			}
		}
		longest = max(longest, len(r.all))
	}
	if longest < 2*engine.AttemptsKept {
		t.Errorf("no job had more than %d attempts", longest)
	}
}

func TestSuccessStoresNoHistory(t *testing.T) {
	x := historyCell(t, func(*engine.Limits) {})
	j := x.s.Job(x.finish(nil, engine.OutcomeSuccess))
	all := j.Attempts()
	if j.HistoryBytes() != 0 || len(all) != 1 || all[0].Outcome != engine.AttemptSucceeded {
		t.Errorf("%d bytes for %v", j.HistoryBytes(), all)
	}
}

func TestOnlyTheLatestErrorIsKeptInFull(t *testing.T) {
	x := historyCell(t, func(*engine.Limits) {})
	f := linked(1, nil)
	f.Spec.Retry.AttemptsMax = 9
	x.must(f)
	long := "first " + strings.Repeat("€", 2000) + " last"
	for _, brief := range []bool{false, true, true} {
		x.must(&engine.GrantFact{ID: f.ID})
		x.must(&engine.OutcomeFact{
			ID: f.ID, Token: x.s.Job(f.ID).Lease.Token, Kind: engine.OutcomeFailure,
			Error: long, Brief: brief,
		})
	}
	for i, most := range []int{2 << 10, 128, len(long)} {
		got := x.s.Job(f.ID).Attempts()[i].Error
		if len(got) > most || len(got) < most-10 || !utf8.ValidString(got) ||
			!strings.HasPrefix(got, "first ") || !strings.HasSuffix(got, " last") {
			t.Errorf("attempt %d has %d bytes, want about %d: %.200q", i+1, len(got), most, got)
		}
	}
}

// Logs must not displace the payloads that a retry needs.
func TestOldLogsAreEvictedBeforePayloads(t *testing.T) {
	x := historyCell(t, func(l *engine.Limits) { l.FinishedBytesMax = 100 << 10 })
	var ids []cell.JobID
	for range 60 {
		id := x.finish(nil, engine.OutcomeFatal)
		x.must(&engine.LogFact{
			ID: id, Token: x.s.Job(id).Lease.Token, Log: logOf(strings.Repeat("x", 8<<10)),
		})
		ids = append(ids, id)
	}
	for i, id := range ids {
		j := x.s.Job(id)
		if j == nil || j.Dropped {
			t.Fatalf("job %d cannot be retried", i)
		}
		if log := j.Attempts()[0].Log; i < 40 && !log.Dropped || i > 55 && log.Bytes() != 8<<10 {
			t.Errorf("job %d has a log of %d bytes, dropped %v", i, log.Bytes(), log.Dropped)
		}
	}
	if _, size := x.s.Job(ids[0]).Lane.Finished(); size > 100<<10 || x.s.Check() != nil {
		t.Errorf("the finished jobs take %d bytes: %v", size, x.s.Check())
	}
}

func wholeCarryover() *engine.Carryover {
	return &engine.Carryover{
		Cleared:  engine.Strikes{Failures: 3, Crashes: 1},
		Progress: cell.Progress{Fraction: 0.6, Text: "page 3"}, FractionMax: 0.7,
	}
}

// The model tests compare frozen jobs with others. This one has the fields that they leave empty.
func TestFrozenJobKeepsEveryField(t *testing.T) {
	n := reflect.TypeFor[engine.Progress]().NumField() +
		reflect.TypeFor[engine.Metering]().NumField() +
		reflect.TypeFor[engine.Lease]().NumField()
	if n != 42 {
		t.Errorf("there are %d fields: add the new one to frozenFields and to this test", n)
	}
	var snapshots [2][]byte
	for i := range snapshots {
		x := historyCell(t, func(*engine.Limits) {})
		if i == 1 {
			x.s.ShelveAll()
		}
		f := linked(1, nil)
		f.Spec.Key, f.Spec.NotBefore, f.Spec.Deadline = "key", x.now, x.now+1000*second
		f.Spec.Retry.AttemptsMax = 9
		x.must(f)
		x.must(&engine.CancelFact{ID: f.ID, Tenant: f.Tenant})
		x.must(&engine.RetryFact{
			ID: f.ID, Tenant: f.Tenant, KeepConditions: true, Timed: true,
			Overrides: engine.RetryOverrides{ExecutionTimeout: 7 * time.Minute},
		})
		x.must(&engine.GrantFact{ID: f.ID})
		x.must(&engine.OutcomeFact{
			ID: f.ID, Token: x.s.Job(f.ID).Lease.Token, Kind: engine.OutcomeRelease,
			Wait: &engine.Wait{Name: "approval", Until: 1},
		})
		x.must(&engine.RunNowFact{ID: f.ID, Tenant: f.Tenant, Wakes: true})
		x.must(&engine.GrantFact{ID: f.ID, Units: "\x01a\x02", Lease: engine.Lease{
			Session: "s", Worker: "w", Sequence: 3, Duration: 4, Charged: 5,
			Channel: engine.ChannelReport, Tier: 2, Waited: "\x01\x02", Unconfirmed: true,
		}})
		token := x.s.Job(f.ID).Lease.Token
		x.must(&engine.UseFact{ID: f.ID, Token: token, Used: &cell.Resources{7}})
		x.must(&engine.CheckpointFact{ID: f.ID, Token: token, State: logOf("page 3").Text})
		x.must(&engine.OutcomeFact{
			ID: f.ID, Token: token, Kind: engine.OutcomeFailure, Error: "slow down",
			Throttled: true, Used: &cell.Resources{7}, Ran: 8, Charged: 9, WakeAt: x.now + second,
			Carryover: wholeCarryover(), Continues: true,
		})
		x.must(&engine.LogFact{ID: f.ID, Token: token, Log: logOf("429")})
		j := x.s.Job(f.ID)
		j.Lane.Scan(0, true, func(seen *engine.Job) bool {
			if !reflect.DeepEqual(view(seen), view(j)) {
				t.Errorf("a scan sees %+v, want %+v", view(seen), view(j))
			}
			return true
		})
		snapshots[i] = snapshotOf(t, x.s)
		if x.s.Frozen() != i {
			t.Errorf("%d jobs are frozen, want %d", x.s.Frozen(), i)
		}
	}
	if !bytes.Equal(snapshots[0], snapshots[1]) {
		t.Errorf("freezing changes the job:\n%q\n%q", snapshots[0], snapshots[1])
	}
}
