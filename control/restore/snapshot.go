package restore

import (
	"encoding/hex"
	"io"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/consensus"
)

// Snapshot is an indexed snapshot of a cell.
type Snapshot struct {
	Saved time.Time

	index *engine.SnapshotIndex
	id    string // the end of the file's checksum
}

// Index indexes a file that [consensus.ReadSaved] has verified. The file must stay open until the
// restore ends.
func Index(file io.ReaderAt, size int64, info consensus.SavedInfo) (*Snapshot, error) {
	index, err := engine.IndexSnapshot(info.StateIn(file, size))
	if err != nil {
		return nil, err
	}
	sum := make([]byte, 8)
	_, err = file.ReadAt(sum, size-int64(len(sum)))
	return &Snapshot{Saved: info.Saved, index: index, id: hex.EncodeToString(sum)}, err
}

// LogTime returns the time of the snapshot's last log entry.
func (s *Snapshot) LogTime() cell.Instant { return s.index.Time() }

// policiesPerEntry keeps the entries of [Snapshot.HoldEntries] as small as a leader's.
const policiesPerEntry = 16

// HoldEntries returns log entries that put every tenant of the snapshot on hold. They follow the
// snapshot in a log that starts from it, so that its first leader never acts without the holds.
func (s *Snapshot) HoldEntries(r tenancy.Restore) (entries [][]byte) {
	for policies := range slices.Chunk(s.index.Policies(), policiesPerEntry) {
		entry := &engine.Entry{Time: s.LogTime()} // no time passes
		for _, p := range policies {
			p.HoldForRestore(r)
			entry.Facts = append(entry.Facts, &engine.PolicyFact{Policy: p})
		}
		entries = append(entries, engine.AppendEntry(nil, entry))
	}
	return entries
}

// Lane is a lane of a snapshot.
type Lane struct {
	engine.SavedLane

	snapshot *Snapshot // nil if no snapshot has the lane
}

// Tenant is a tenant's saved lanes, by Class.Index. They are in two snapshots if the tenant was
// half migrated.
type Tenant [2]Lane

// Whole reports whether both lanes were found. Only a whole tenant can be restored.
func (t Tenant) Whole() bool { return t[0].snapshot != nil && t[1].snapshot != nil }

// Time returns when a whole tenant was saved.
func (t Tenant) Time() time.Time { return t[0].snapshot.Saved }

// logTime returns a time after which a whole tenant's snapshots have no job.
func (t Tenant) logTime() cell.Instant { return max(t[0].snapshot.LogTime(), t[1].snapshot.LogTime()) }

// fileID identifies the snapshots to the server, which resumes only a restore of the same files.
func (t Tenant) fileID() string {
	if t[0].snapshot == t[1].snapshot {
		return t[0].snapshot.id
	}
	return t[0].snapshot.id + t[1].snapshot.id
}

// Tenants holds the tenants of one or more snapshots.
type Tenants map[cell.TenantID]Tenant

// Add adds a snapshot's tenants that match, or all of them if match is nil. Of two copies of a
// lane, the one with the later epoch stays.
func (all Tenants) Add(s *Snapshot, match func(cell.TenantID) bool) {
	for _, l := range s.index.Lanes() {
		if match != nil && !match(l.ID.Tenant) {
			continue
		}
		t := all[l.ID.Tenant]
		if had := &t[l.ID.Class.Index()]; had.snapshot == nil || had.Epoch < l.Epoch {
			*had = Lane{l, s}
			all[l.ID.Tenant] = t
		}
	}
}
