package engine_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// Each log in replayDir is named after a switch of replay.go, which it has off. NAME.bin holds its
// entries, each after its length, compressed with gzip. NAME.hash holds the hash of its final
// state, as 0.18.0 or the switch's own release computed it. Neither file may ever change.
const replayDir = "testdata/replay"

// A replaySwitch turns on one rule, either in limits or in a fact.
type replaySwitch struct {
	name   string
	limits func(*engine.Limits)
	fact   func(engine.Fact)
}

func inFact[F engine.Fact](set func(F)) func(engine.Fact) {
	return func(f engine.Fact) {
		if f, ok := f.(F); ok {
			set(f)
		}
	}
}

// ample is an allowance that no stored log fills.
const ample = 1 << 30

// replaySwitches lists the switches. Those of Limits are in the order of their introduction.
func replaySwitches() []replaySwitch {
	return []replaySwitch{
		{name: "TimerTurns", limits: func(l *engine.Limits) { l.TimerTurns = true }},
		{name: "TieredRetention", limits: func(l *engine.Limits) { l.TieredRetention = true }},
		{name: "AttemptHistory", limits: func(l *engine.Limits) { l.AttemptHistory = true }},
		{name: "KeepFailures", limits: func(l *engine.Limits) { l.KeepFailures = true }},
		{name: "Supersede", limits: func(l *engine.Limits) { l.Supersede = true }},
		{name: "KeepBudgetKeys", limits: func(l *engine.Limits) { l.KeepBudgetKeys = true }},
		{name: "HasAllowances", limits: func(l *engine.Limits) {
			l.MemoryBytesMax = cmp.Or(l.MemoryBytesMax, ample)
			l.DiskBytesMax = cmp.Or(l.DiskBytesMax, ample)
		}},
		{name: "CopyOverdraft", limits: func(l *engine.Limits) { l.CopyOverdraft = true }},
		{name: "FailedBytesSpared", limits: func(l *engine.Limits) {
			l.FailedBytesSpared = cmp.Or(l.FailedBytesSpared, l.DiskBytesMax/engine.SparedParts)
		}},
		{name: "EvictByTenant", limits: func(l *engine.Limits) { l.EvictByTenant = true }},
		{name: "KeepStarts", limits: func(l *engine.Limits) { l.KeepStarts = true }},
		{name: "KeepStranded", limits: func(l *engine.Limits) { l.KeepStranded = true }},
		{name: "Children", limits: func(l *engine.Limits) { l.Children = true }},

		{name: "Packed", fact: inFact(func(f *engine.SubmitFact) { f.Packed = true })},
		{name: "KeepConditions", fact: inFact(func(f *engine.RetryFact) {
			f.KeepConditions = true
		})},
		{name: "Headroom", fact: inFact(func(f *engine.ImportFact) { f.Headroom = true })},
		{name: "Timed", fact: inFact(func(f *engine.RetryFact) { f.Timed = true })},
		{name: "TimeSplit", fact: inFact(func(f *engine.ModeFact) { f.TimeSplit = true })},
	}
}

func (sw replaySwitch) force(e *engine.Entry) {
	for _, f := range e.Facts {
		if sw.fact != nil {
			sw.fact(f)
		} else if f, ok := f.(*engine.LimitsFact); ok {
			sw.limits(&f.Limits)
		}
	}
}

// logs returns the paths of the switch's stored logs, without their extension.
func (sw replaySwitch) logs(t *testing.T) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(replayDir, sw.name+"-*.bin"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("%s has no stored log: %v", sw.name, err)
	}
	for i, path := range paths {
		paths[i] = strings.TrimSuffix(path, ".bin")
	}
	return paths
}

func readReplayLog(t *testing.T, path string) (entries [][]byte) {
	t.Helper()
	packed, err := os.ReadFile(path + ".bin")
	if err != nil {
		t.Fatal(err)
	}
	in, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	rest, err := io.ReadAll(in)
	if err != nil {
		t.Fatal(err)
	}

	for len(rest) > 0 {
		end := 4 + binary.BigEndian.Uint32(rest)
		entries, rest = append(entries, rest[4:end]), rest[end:]
	}
	return entries
}

// replayLog applies entries to s, each after a call to edit, and returns s.
func replayLog(
	t *testing.T, s *engine.State, entries [][]byte, edit func(*engine.Entry),
) *engine.State {
	t.Helper()
	for _, b := range entries {
		e, err := engine.DecodeEntry(b)
		if err != nil {
			t.Fatal(err)
		}
		edit(e)
		s.Apply(s.Index()+1, e)
	}

	if err := s.Check(); err != nil {
		t.Fatal(err)
	}
	return s
}

func hashLine(s *engine.State) string { return fmt.Sprintf("%x\n", s.Hash()) }

func TestStoredLogsReplayAsWritten(t *testing.T) {
	if testenv.Rewrite() {
		recordMissingLogs(t)
	}

	for _, sw := range replaySwitches() {
		for _, path := range sw.logs(t) {
			t.Run(filepath.Base(path), func(t *testing.T) { checkReplay(t, sw, path) })
		}
	}
}

func checkReplay(t *testing.T, sw replaySwitch, path string) {
	entries, asWritten := readReplayLog(t, path), func(*engine.Entry) {}
	want, err := os.ReadFile(path + ".hash")
	if err != nil {
		t.Fatal(err)
	}

	whole := replayLog(t, newState(t, engine.DefaultLimits()), entries, asWritten)
	if got := hashLine(whole); got != string(want) {
		t.Errorf("the log ends in the state %s, want %s", got, want)
	}

	// A snapshot must carry the switches, because the LimitsFact is no longer in the log.
	half := len(entries) / 2
	s := replayLog(t, newState(t, engine.DefaultLimits()), entries[:half], asWritten)
	s = replayLog(t, mustRestore(t, snapshotOf(t, s)), entries[half:], asWritten)
	if got := hashLine(s); got != string(want) {
		t.Errorf("after a restart, the log ends in the state %s, want %s", got, want)
	}

	// The hash covers the limits. Each log ends with an upgrade, so that only the effects of the
	// rule can differ.
	forced := replayLog(t, newState(t, engine.DefaultLimits()), entries, sw.force)
	if forced.Limits() != whole.Limits() {
		t.Errorf("the log ends with %s off", sw.name)
	}
	if forced.Hash() == whole.Hash() {
		t.Errorf("the log ends in the same state with %s, so it does not test that rule", sw.name)
	}
}

func TestEverySwitchOfLimitsIsListed(t *testing.T) {
	current := reflect.ValueOf(engine.DefaultLimits().WithCurrentRules())
	for field, value := range current.Fields() {
		if field.Type.Kind() != reflect.Bool {
			continue
		}

		if !value.Bool() {
			t.Errorf("WithCurrentRules leaves %s off", field.Name)
		}
		named := func(sw replaySwitch) bool { return sw.name == field.Name }
		if !slices.ContainsFunc(replaySwitches(), named) {
			t.Errorf("%s needs a row in replaySwitches, and a stored log", field.Name)
		}
	}
}

// recordMissingLogs stores the scenarios that have no log yet. Run it on the last release's
// engine, so that the hash is one that users' replicas have computed.
func recordMissingLogs(t *testing.T) {
	for name, scenario := range replayScenarios() {
		path := filepath.Join(replayDir, name)
		if _, err := os.Stat(path + ".bin"); !errors.Is(err, os.ErrNotExist) {
			continue
		}

		rule, _, _ := strings.Cut(name, "-")
		t.Run("record "+name, func(t *testing.T) {
			w := newLogWriter(t, limitsBefore(rule))
			scenario(w)
			w.must(&engine.LimitsFact{Limits: limitsBefore("")})

			var packed bytes.Buffer
			out := gzip.NewWriter(&packed)
			_, err := out.Write(w.log)
			if err := errors.Join(err, out.Close(), os.MkdirAll(replayDir, 0o750),
				os.WriteFile(path+".bin", packed.Bytes(), 0o600),
				os.WriteFile(path+".hash", []byte(hashLine(w.s)), 0o600),
			); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// limitsBefore returns the limits with all switches that are older than the named one. For any
// other name, all are on.
func limitsBefore(name string) engine.Limits {
	limits := engine.DefaultLimits()
	for _, sw := range replaySwitches() {
		if sw.name == name || sw.limits == nil {
			break
		}
		sw.limits(&limits)
	}
	return limits
}
