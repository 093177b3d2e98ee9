package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fairlead/fairlead/control/internal/codec"
)

// ErrSnapshot is returned when this release cannot read a snapshot completely. Nothing is restored,
// because a partial state would look valid while missing tenants.
var ErrSnapshot = errors.New("unreadable control plane snapshot")

func badSnapshot(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrSnapshot, fmt.Errorf(format, args...))
}

// A snapshot is a sequence of records, each encoded as a protobuf field whose number is the record
// type. The first record is the header. The last holds the counts of the others, which detects
// truncation at a record boundary. Numbers are never reused.
const (
	recordHead         = 1
	recordTenant       = 2
	recordKey          = 3
	recordOrganization = 4 // before the tenants, which name them
	recordCell         = 5 // before the assignments, which name them
	recordAssignment   = 6 // after the tenants
	recordAgent        = 7
	recordToken        = 8
	recordProfile      = 9  // after the tenants
	recordDecision     = 10 // after the tenants
	recordAudit        = 11 // by sequence
	recordCluster      = 12
	recordMigration    = 13 // after the assignments
	recordPlan         = 14 // before the organizations and tenants, which name them
	recordEnd          = 15
	recordDeletion     = 20 // after the tenants
	recordRetained     = 50 // before the audit
	recordBudget       = 16
	recordAbandonment  = 21
	recordHold         = 22

	// snapshotVersion rises when a reader of an older release would misunderstand a record.
	snapshotVersion = 1
	// recordBytesMax is many times the largest record, so a greater length indicates corruption.
	recordBytesMax = 1 << 20
	// writeBytes is the size of the write buffer.
	writeBytes = 64 << 10
)

// header is the first record.
type header struct {
	version uint64
	before  [sha256.Size]byte // hash of the record that precedes the first audit record
	head
}

func (h *header) fields(w *codec.Wire) {
	codec.Number(w, 1, &h.version)
	codec.Number(w, 2, &h.index)
	codec.Number(w, 3, &h.clock)
	codec.Digest(w, 4, &h.before)
	codec.Number(w, 5, &h.deletedEpoch)
	codec.Number(w, 50, &h.audit.retained.from)
	codec.Number(w, 60, &h.budgetChanges)
	codec.Number(w, 75, &h.deletedOrganizationEpoch)
	codec.Text(w, 80, &h.paused)
	h.onHold.fields(w)
}

// counts is the last record: how many rows each table has.
type counts struct {
	rows  [13]int // a new table is added at the end
	audit int

	abandonments, holds int
}

func (c *counts) fields(w *codec.Wire) {
	for i := range c.rows {
		codec.Number(w, i+1, &c.rows[i])
	}
	codec.Number(w, 15, &c.audit)
	codec.Number(w, 16, &c.abandonments)
	codec.Number(w, 17, &c.holds)
}

func (v View) counts() counts {
	rows := [...]int{
		v.tenants.Len(), v.keys.Len(), v.organizations.Len(), v.cells.Len(), v.head.assignments,
		v.agents.Len(), v.tokens.Len(), v.profiles.Len(), v.decisions.Len(), v.migrations.Len(),
		v.plans.Len(), v.deletions.Len(), v.budgets.Len(),
	}
	return counts{
		rows: rows, audit: v.auditLen(), abandonments: v.abandonments.Len(), holds: v.holds.Len(),
	}
}

// WriteTo writes the view in the format that [Restore] reads. Each row precedes the rows that refer
// to it, and equal views produce equal bytes. Errors come from w or the archive.
func (v View) WriteTo(w io.Writer) (int64, error) {
	audit, err := v.AuditBounds()
	out := &writer{to: w, err: err}
	first, last := header{snapshotVersion, audit.Before, v.head}, v.counts()
	out.record(recordHead, codec.Append(nil, first.fields))
	if c, ok := v.Cluster(); ok {
		out.record(recordCluster, codec.Append(nil, c.fields))
	}

	writeRows(out, recordPlan, v.plans.All(), (*Plan).fields)
	writeRows(out, recordBudget, v.budgets.All(), (*Budget).fields)
	writeRows(out, recordOrganization, v.organizations.All(), (*Organization).fields)
	writeRows(out, recordCell, v.cells.All(), (*Cell).fields)
	writeRows(out, recordTenant, v.Tenants(""), (*Tenant).fields)
	writeRows(out, recordKey, v.keys.All(), (*Key).fields)
	writeRows(out, recordAssignment, v.Assignments(""), (*Assignment).fields)
	writeRows(out, recordAgent, v.agents.All(), (*Agent).fields)
	writeRows(out, recordToken, v.tokens.All(), (*JoinToken).fields)
	v.writeProfiles(out)
	v.writeDecisions(out)
	writeRows(out, recordMigration, v.migrations.All(), (*Migration).fields)
	writeRows(out, recordDeletion, v.deletions.All(), (*Deletion).fields)
	writeRows(out, recordAbandonment, v.abandonments.All(), (*abandonment).fields)
	writeRows(out, recordHold, v.holds.All(), (*Hold).fields)
	v.writeAudit(out)
	out.record(recordEnd, codec.Append(nil, last.fields))
	return out.written, out.err
}

func writeRows[T any](
	out *writer, num protowire.Number, rows iter.Seq[T], fields func(*T, *codec.Wire),
) {
	var body []byte
	var row T
	for row = range rows {
		body = out.wire.Append(body[:0], func(w *codec.Wire) { fields(&row, w) })
		out.record(num, body)
		if out.err != nil {
			return
		}
	}
}

// Hash returns the SHA-256 of the view's snapshot, which is equal on replicas at the same index. It
// panics if the archive cannot be read.
func (v View) Hash() [sha256.Size]byte {
	h := sha256.New()
	if _, err := v.WriteTo(h); err != nil {
		panic(fmt.Sprintf("state: %v", err))
	}
	return [sha256.Size]byte(h.Sum(nil))
}
