package backup_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/control/backup"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// fakeHours has a record for each name, and fails to read those that have an error.
type fakeHours struct {
	records map[string]error
	reads   []string
	lacks   error // returned with the list
}

func hoursNamed(names ...string) *fakeHours {
	h := &fakeHours{records: map[string]error{}}
	for _, name := range names {
		h.records[name] = nil
	}
	return h
}

func (h *fakeHours) List(context.Context) ([]string, error) {
	return slices.Sorted(maps.Keys(h.records)), h.lacks
}

func (h *fakeHours) Read(_ context.Context, name string) ([]byte, error) {
	h.reads = append(h.reads, name)
	return []byte("the record " + name), h.records[name]
}

// startWithHours stores the records of an unfinished backup.
func startWithHours(t *testing.T, c backup.Catalog, of string, hour int, source backup.Hours) *pb.Backup {
	t.Helper()
	b := manifest(of, midnight.Add(time.Duration(hour)*time.Hour), false)
	c.SaveHours(t.Context(), b, source, func(int) error { return nil })
	return b
}

func storedHours(t *testing.T, c backup.Catalog, b *pb.Backup) string {
	t.Helper()
	dir := backup.HoursDir(b.GetId())
	names, err := c.Store.List(t.Context(), dir)
	must(t, err)
	return strings.ReplaceAll(strings.Join(names, " "), dir, "")
}

// indexedHours verifies a backup's index and its records, and returns their names.
func indexedHours(t *testing.T, c backup.Catalog, b *pb.Backup) string {
	t.Helper()
	r, err := c.Open(t.Context(), b.GetId(), b.GetHoursIndex().GetName())
	must(t, err)
	var index bytes.Buffer
	must(t, errors.Join(backup.Copy(&index, r, b.GetHoursIndex()), r.Close()))
	names, err := backup.DecodeHoursIndex(index.Bytes())
	must(t, err)

	for _, name := range names {
		r, err := c.Open(t.Context(), b.GetId(), backup.HourFile(name))
		must(t, err)
		data, err := backup.DecodeHour(name, r)
		must(t, errors.Join(err, r.Close()))
		if string(data) != "the record "+name {
			t.Errorf("%s holds %q", name, data)
		}
	}
	return strings.Join(names, " ")
}

func wantText(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestHoursAreStoredOnceAndExpireWithTheirLastBackup(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		ctx, later := t.Context(), hoursNamed("2%3A", "3")
		first := startWithHours(t, c, cluster, 0, hoursNamed("1", "2%3A"))
		second := startWithHours(t, c, cluster, 1, later)
		must(t, errors.Join(c.Commit(ctx, first), c.Commit(ctx, second)))
		wantText(t, "the second backup read", strings.Join(later.reads, " "), "3")

		unfinished := startWithHours(t, c, cluster, 2, hoursNamed("4"))
		foreign := startWithHours(t, c, "staging", 0, hoursNamed("1"))
		must(t, c.PruneHours(ctx, second.GetId()))
		wantText(t, "the first backup has", indexedHours(t, c, first), "1 2%3A")
		wantText(t, "the running backup has", indexedHours(t, c, unfinished), "4")

		must(t, errors.Join(c.Remove(ctx, first.GetId()), c.Remove(ctx, unfinished.GetId())))
		must(t, c.PruneHours(ctx, second.GetId()))
		wantText(t, "the target has", storedHours(t, c, second), "2%3A 3")
		wantText(t, "the second backup has", indexedHours(t, c, second), "2%3A 3")
		wantText(t, "another cluster has", indexedHours(t, c, foreign), "1")
	})
}

func TestUnreadableHourCostsNoOther(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		source := hoursNamed("3")
		source.records["1"] = fs.ErrNotExist
		b := startWithHours(t, c, cluster, 0, source)
		wantText(t, "a replaced record causes", b.GetHoursError(), "")

		source.records["2"], source.records["4"] = errors.New("bad sector"), nil
		b = startWithHours(t, c, cluster, 1, source)
		wantText(t, "the error is", b.GetHoursError(), "reading the record 2: bad sector")
		wantText(t, "the backup has", indexedHours(t, c, b), "3 4")
	})
}

func TestIncompleteListIsStoredAndReported(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		source := hoursNamed("2")
		source.lacks = errors.New("the disk is nearly full")
		b := startWithHours(t, c, cluster, 0, source)
		wantText(t, "the error is", b.GetHoursError(), "the disk is nearly full")
		wantText(t, "the target has", storedHours(t, c, b), "2")
	})
}

// unreadableIndexes is a store that cannot open an index of records.
type unreadableIndexes struct{ backup.Store }

func (unreadableIndexes) Open(context.Context, string) (io.ReadCloser, error) {
	return nil, errors.New("access denied")
}

func TestUnreadableIndexKeepsItsHours(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		b := startWithHours(t, c, cluster, 0, hoursNamed("1"))
		if err := (backup.Catalog{Store: unreadableIndexes{c.Store}}).PruneHours(t.Context(), b.GetId()); err == nil {
			t.Error("pruning reports no error")
		}
		wantText(t, "the backup has", indexedHours(t, c, b), "1")
	})
}

func TestDamagedHourIsDetected(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		b := startWithHours(t, c, cluster, 0, hoursNamed("1"))
		r, err := c.Open(t.Context(), b.GetId(), backup.HourFile("1"))
		must(t, err)
		stored, err := io.ReadAll(r)
		must(t, errors.Join(err, r.Close()))

		if _, err := backup.DecodeHour("2", bytes.NewReader(stored)); !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("a renamed record returns %v", err)
		}
		for i := range stored {
			flipped := slices.Clone(stored)
			flipped[i] ^= 1
			for _, damaged := range [][]byte{stored[:i], flipped} {
				if _, err := backup.DecodeHour("1", bytes.NewReader(damaged)); !errors.Is(err, backup.ErrDamaged) {
					t.Fatalf("damage at byte %d returns %v", i, err)
				}
			}
		}
	})
}

func FuzzHours(f *testing.F) {
	f.Add([]byte("\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"))
	f.Fuzz(func(t *testing.T, stored []byte) {
		if _, err := backup.DecodeHoursIndex(stored); err != nil && !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("the index returns %v, want damage", err)
		}
		if _, err := backup.DecodeHour("1", bytes.NewReader(stored)); !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("the record returns %v, want damage", err)
		}
	})
}
