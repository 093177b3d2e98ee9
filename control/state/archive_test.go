package state

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func (v View) mustAudit(before uint64) (records []AuditRecord) {
	for r, err := range v.Audit(before) {
		must(err)
		records = append(records, r)
	}
	return records
}

func (v View) mustAuditBounds() AuditBounds {
	b, err := v.AuditBounds()
	must(err)
	return b
}

func (v View) mustDecision(id cell.TenantID) (string, cell.Instant) {
	text, at, err := v.Decision(id)
	must(err)
	return text, at
}

// fakeArchive is an archive that can be made full or unreadable.
type fakeArchive struct {
	full bool
	err  error
	kept int // bytes
}

type fakeText struct {
	archive *fakeArchive
	text    string
}

func (a *fakeArchive) Keep(text string) Text {
	if a.full {
		return nil
	}
	a.kept += len(text)
	return fakeText{a, text}
}

func (t fakeText) Len() int              { return len(t.text) }
func (t fakeText) Read() (string, error) { return t.text, t.archive.err }

// placeAudited creates and places a tenant, which makes two records and a long decision.
func placeAudited(t *testing.T, s *State, i int) {
	t.Helper()
	id := cell.TenantID(fmt.Sprint("t", i))
	for _, c := range []command.Command{
		command.CreateTenant{Tenant: id, DisplayName: strings.Repeat("n", i%100), Time: 3000},
		command.Assign{
			Tenant: id, Cell: "eu", Groups: 1, Decision: strings.Repeat(string(id), 99), Time: 3000,
		},
	} {
		if r := s.Apply(s.Index()+1, command.Audited{Actor: "k", Command: c}); r.Refused != nil {
			t.Fatal(r.Refused)
		}
	}
}

// The archive does not affect the state. One replica keeps its history in memory, while the other's
// archive is at times full, unreadable or replaced.
func TestArchiveChangesNoState(t *testing.T) {
	const most = 301 // the first record that is kept passes through every position of a block
	plain, archived, archive := clusterState(t), clusterState(t), &fakeArchive{}
	plain.auditMax, archived.auditMax, archived.archive = most, most, archive
	all := plain.View().mustAudit(0)
	for i := range 400 {
		archive.full, archive.err = i%90 > 60, io.ErrClosedPipe
		placeAudited(t, plain, i)
		placeAudited(t, archived, i)
		archive.err = nil
		v := archived.View()
		all = append(plain.View().mustAudit(0)[:2], all...)
		want := AuditBounds{First: 1, Last: all[0].Sequence}
		if len(all) > most {
			want.First, want.Before = all[most-1].Sequence, all[most].Hash
		}
		kept, skipped := all[:min(most, len(all))], i%min(most, len(all))
		if got := v.mustAuditBounds(); got != want ||
			!slices.Equal(v.mustAudit(all[skipped].Sequence), kept[skipped+1:]) {
			t.Fatalf("step %d: the audit within %+v differs; want %+v", i, got, want)
		}
		if i%37 != 0 {
			continue
		}
		if wrong := archived.check(); len(wrong) > 0 || v.Hash() != plain.View().Hash() {
			t.Fatalf("step %d: the replicas differ: %v", i, wrong)
		}
		var err error
		archived, err = RestoreWith(bytes.NewReader(snapshotOf(t, v)), archive)
		must(err)
		archived.auditMax = most
	}
	if blocks := archived.auditLog.Len(); blocks == 0 || blocks > 8 || archive.kept == 0 {
		t.Errorf("%d blocks for %d records, %d bytes archived", blocks, most, archive.kept)
	}
}

// History that cannot be read is an error, and never a shorter list or snapshot.
func TestArchiveErrorsAreReturned(t *testing.T) {
	for name, tenants := range map[string]int{"decisions": 1, "audit": 200} {
		s, archive := clusterState(t), &fakeArchive{err: io.ErrClosedPipe}
		s.archive, s.auditMax = archive, 301
		for i := range tenants {
			placeAudited(t, s, i)
		}
		v := s.View()
		_, _, errDecision := v.Decision("t0")
		_, errWrite := v.WriteTo(io.Discard)
		errs := []error{errDecision, errWrite}
		if name == "audit" {
			_, errBounds := v.AuditBounds()
			var errList error
			for _, err := range v.Audit(0) {
				errList = err
			}
			errs = append(errs, errBounds, errList)
		}
		for i, err := range errs {
			if !errors.Is(err, io.ErrClosedPipe) {
				t.Errorf("%s, reader %d: %v", name, i, err)
			}
		}
	}
}
