package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Each revocation of an API key, and each deletion of a tenant, is an empty file in a directory
// beside the cluster's backups. Its name is the whole record. So one listing reads all records, none
// can be half written, and two leaders that store the same record do not conflict.

// RevocationsFile is the name by which [Catalog.Open] returns the records of a backup's cluster.
const RevocationsFile = "revocations"

// Record is a revocation in the target. A record without a hash revokes nothing, and only shows
// that its history's server stores records there.
type Record struct {
	History History
	state.Revocation
}

// recordFormat is a record's name: the time, the history, and the revocation's other fields.
const recordFormat = "%d_%d_%d_%x_%d_%d_%t"

// revocationsDir returns the directory with the records of a backup's cluster.
func revocationsDir(id string) string {
	_, cluster, _ := strings.Cut(id, "-")
	return RevocationsFile + "-" + cluster + "/"
}

func (r Record) name() string {
	return fmt.Sprintf(recordFormat, int64(r.Time), int64(r.History.Created),
		int64(r.History.Restored), r.Hash[:], int64(r.Created), uint64(r.Epoch), r.NeedsMark)
}

func (r Record) path() string {
	return RevocationsFile + clusterSuffix(r.History.Cluster) + "/" + r.name()
}

func (r Record) revokes() bool { return r.Hash != state.Revocation{}.Hash }

// parseRecord returns false for any other file, such as a temporary one.
func parseRecord(cluster, name string) (Record, bool) {
	r := Record{History: History{Cluster: cluster}}
	var hash string
	_, err := fmt.Sscan(strings.ReplaceAll(name, "_", " "), &r.Time, &r.History.Created,
		&r.History.Restored, &hash, &r.Created, &r.Epoch, &r.NeedsMark)
	sum, _ := hex.DecodeString(hash) // an invalid hash gives another name
	copy(r.Hash[:], sum)
	return r, err == nil && r.name() == name
}

// openRevocations returns the names of the records of a backup's cluster, one on each line.
func (c Catalog) openRevocations(ctx context.Context, id string) (io.ReadCloser, error) {
	paths, err := c.Store.List(ctx, revocationsDir(id))
	if err != nil {
		return nil, err
	}

	var names strings.Builder
	for _, path := range paths {
		names.WriteString(strings.TrimPrefix(path, revocationsDir(id)) + "\n")
	}
	return io.NopCloser(strings.NewReader(names.String())), nil
}

// ReadRecords decodes the [RevocationsFile] of a cluster's backup.
func ReadRecords(cluster string, file io.Reader) ([]Record, error) {
	var all []Record
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		if r, ok := parseRecord(cluster, lines.Text()); ok {
			all = append(all, r)
		}
	}
	return all, lines.Err()
}

// Sequel holds one history's revocations and backups that follow a given backup.
type Sequel struct {
	History     History
	Revocations []state.Revocation
	// Recorded is false if the history's server has stored no records in the target.
	Recorded bool
	// Backups are those that followed the backup, newest first.
	Backups []*pb.Backup

	last cell.Instant // when the history is last known to have run
}

// Sequels returns what followed a backup: the rest of its own history, and then each history that
// replaced the one before it. running is the history of the control plane that restores, if any.
// all must be sorted newest first.
//
// A history that began while another still ran may be a rehearsal, whose deletions must not cost
// production its tenants. Such histories are returned apart. Earlier histories are left out, because
// the restore that ended them has decided what b's history kept.
func Sequels(
	b *pb.Backup, all []*pb.Backup, records []Record, running History,
) (chain, apart []*Sequel) {
	own := HistoryOf(b)
	byHistory := map[History]*Sequel{}
	extend := func(h History, until cell.Instant) *Sequel {
		if !h.SameOrigin(own) || h.Restored < own.Restored {
			return &Sequel{}
		}
		s := cmp.Or(byHistory[h], &Sequel{History: h})
		byHistory[h], s.last = s, max(s.last, until, h.Restored)
		return s
	}

	extend(own, startOf(b))
	extend(running, math.MaxInt64)
	for _, other := range all {
		h := HistoryOf(other)
		s := extend(h, startOf(other))
		// A copied disk has the same history, but its log may be behind b's.
		if h != own || (startOf(other) > startOf(b) && supersedes(other, b)) {
			s.Backups = append(s.Backups, other)
		}
	}

	for _, r := range records {
		s := extend(r.History, r.Time)
		s.Recorded = true
		if r.revokes() {
			s.Revocations = append(s.Revocations, r.Revocation)
		}
	}

	byStart := func(a, b *Sequel) int { return cmp.Compare(a.History.Restored, b.History.Restored) }
	for _, s := range slices.SortedFunc(maps.Values(byHistory), byStart) {
		if len(chain) == 0 || chain[len(chain)-1].last < s.History.Restored {
			chain = append(chain, s)
		} else {
			apart = append(apart, s)
		}
	}
	return chain, apart
}
