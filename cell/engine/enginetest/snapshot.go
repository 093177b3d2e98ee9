// Package enginetest checks that a snapshot holds the state at its index.
//
// A snapshot is written while entries are applied, so the engine must call one of its touch methods
// before each change to a record. If a call is missing, the change leaks into the snapshot, and a
// replica that restores it applies the change twice. The log's running hash covers only entries, so
// nothing in production would notice.
package enginetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/engine"
)

// Apply applies an entry during a snapshot, and returns an error if the snapshot shows the entry.
// It then restores that snapshot with all jobs shelved or frozen, replays the entry during another
// snapshot, and returns an error unless that gives the same state.
//
// The entry is applied in any case. The state must have its payloads in memory, and observe may be
// nil.
func Apply(
	s *engine.State, index uint64, e *engine.Entry, observe engine.Observer,
) (applied engine.Applied, err error) {
	logged := engine.AppendEntry(nil, e)
	before, err := During(s, func() { applied = s.ApplyObserved(index, e, observe) })
	applied.Results = slices.Clone(applied.Results)
	if err == nil {
		err = replay(s, before, logged)
	}

	if err != nil {
		var facts []string
		for _, f := range e.Facts {
			facts = append(facts, fmt.Sprintf("%T", f))
		}
		err = fmt.Errorf("entry %d with %v: %w", index, facts, err)
	}
	return applied, err
}

// During calls change while a snapshot is in progress. It returns the snapshot, and an error if it
// differs from one that was completed before the change.
func During(s *engine.State, change func()) ([]byte, error) {
	want := snapshot(s, func() {})
	got := snapshot(s, change)
	return got, compare("a snapshot shows a later change", got, want)
}

// replay checks that a snapshot and the next entry give the state want.
func replay(want *engine.State, before, logged []byte) error {
	e, badEntry := engine.DecodeEntry(logged)
	options := engine.RestoreOptions{Compact: true}
	s, badSnapshot := engine.RestoreWith(engine.DefaultLimits(), bytes.NewReader(before), options)
	if err := errors.Join(badEntry, badSnapshot); err != nil {
		return err
	}

	during := snapshot(s, func() { s.Apply(want.Index(), e) })
	return errors.Join(
		compare("the snapshot of a restored state differs", during, before),
		compare("the replay gives another state", snapshot(s, func() {}), snapshot(want, func() {})))
}

// snapshot begins a snapshot, calls meanwhile, and then reads all of the snapshot.
func snapshot(s *engine.State, meanwhile func()) (data []byte) {
	n, err := s.BeginSnapshot()
	if err != nil {
		panic(fmt.Sprintf("enginetest: %v", err))
	}

	meanwhile()
	for err == nil { // the only error marks the end
		data, err = n.Next(data)
	}
	return data
}

// compare returns an error that lists the records in which two snapshots differ.
func compare(problem string, got, want []byte) error {
	gotRecords, wantRecords := records(got), records(want)
	if slices.EqualFunc(gotRecords, wantRecords, bytes.Equal) {
		return nil
	}

	var lines []string
	list := func(label string, these, others [][]byte) {
		for _, r := range these {
			if _, found := slices.BinarySearchFunc(others, r, bytes.Compare); !found {
				lines = append(lines, fmt.Sprintf("%s kind %d: %.400q", label, r[0], r[headBytes:]))
			}
		}
	}
	list("got ", gotRecords, wantRecords)
	list("want", wantRecords, gotRecords)
	return fmt.Errorf("%s:\n%s", problem, strings.Join(lines, "\n"))
}

// headBytes is the size of a record's kind and length.
const headBytes = 5

// records returns a snapshot's records, sorted. It omits the last, whose checksum depends on their
// order.
func records(snapshot []byte) (all [][]byte) {
	for len(snapshot) > 0 {
		end := headBytes + binary.LittleEndian.Uint32(snapshot[1:])
		all, snapshot = append(all, snapshot[:end]), snapshot[end:]
	}

	all = all[:len(all)-1]
	slices.SortFunc(all, bytes.Compare)
	return all
}
