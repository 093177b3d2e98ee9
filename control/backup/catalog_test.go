package backup_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/backup/target"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const cluster, week = "prod", 7 * 24 * time.Hour

var (
	midnight = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	original = backup.History{Cluster: cluster}
	keep     = backup.Retention{All: 6 * time.Hour, Daily: week}
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eachTarget(t *testing.T, test func(*testing.T, backup.Catalog)) {
	t.Helper()
	objects := s3mem.New()
	must(t, objects.CreateBucket("backups"))
	server := httptest.NewServer(gofakes3.New(objects).Server())
	defer server.Close()
	env := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
	for name, location := range map[string]string{
		"directory": t.TempDir() + "/new", "bucket": "s3://backups/a/b?endpoint=" + server.URL,
	} {
		t.Run(name, func(t *testing.T) {
			store, err := target.Open("target", location, func(key string) string {
				return env[key]
			})
			must(t, err)
			test(t, backup.Catalog{Store: store})
		})
	}
}

// manifest describes a backup with the cell a, and with the cell b or a gap for it.
func manifest(of string, at time.Time, gap bool) *pb.Backup {
	b := &pb.Backup{
		Id: backup.NewID(of, at), ClusterId: of, StartTime: timestamppb.New(at), Scheduled: true,
		Files: []*pb.BackupFile{
			{Name: backup.ControlFile}, {Name: backup.CellFile("a"), Cell: "a"},
		},
	}
	if gap {
		b.Gaps = []*pb.BackupGap{{Cell: "b", Reason: "<down>"}}
	} else {
		b.Files = append(b.Files, &pb.BackupFile{Name: backup.CellFile("b"), Cell: "b"})
	}
	return b
}

func put(t *testing.T, c backup.Catalog, id, name string, data []byte) {
	t.Helper()
	must(t, c.Put(t.Context(), id, name, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}))
}

func TestFilesAreVerified(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		b, data := manifest(cluster, midnight, true), bytes.Repeat([]byte("job "), 1<<19)
		f := b.GetFiles()[1]
		f.Bytes, f.Sha256 = int64(len(data)), fmt.Sprintf("%x", sha256.Sum256(data))
		read := func() error {
			r, err := c.Open(t.Context(), b.GetId(), f.GetName())
			if err != nil {
				return err
			}
			return errors.Join(backup.Copy(io.Discard, r, f), r.Close())
		}
		broken := errors.New("the cell is gone")
		err := c.Put(t.Context(), b.GetId(), f.GetName(), func(w io.Writer) error {
			_, err := w.Write(data)
			return errors.Join(err, broken)
		})
		if !errors.Is(err, broken) || !errors.Is(read(), fs.ErrNotExist) {
			t.Fatalf("a failed write returned %v, and reading it %v", err, read())
		}
		for _, damaged := range [][]byte{
			data[1:], append(slices.Clone(data), 0), bytes.ToUpper(data),
		} {
			put(t, c, b.GetId(), f.GetName(), damaged)
			if !errors.Is(read(), backup.ErrDamaged) {
				t.Errorf("%d wrong bytes: %v", len(damaged), read())
			}
		}
		put(t, c, b.GetId(), f.GetName(), data)
		must(t, read())
	})
}

func TestManifestIsVerified(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		b := manifest(cluster, midnight, true)
		must(t, c.Commit(t.Context(), b))
		r, err := c.Open(t.Context(), b.GetId(), "manifest.json")
		must(t, err)
		text, err := io.ReadAll(r)
		must(t, errors.Join(err, r.Close()))
		for damage, stored := range map[string][]byte{
			"":          text,
			"truncated": text[:len(text)/2],
			"checksum":  bytes.Replace(text, []byte("prod"), []byte("test"), 1),
			"format 3":  bytes.Replace(text, []byte(`"format": 1`), []byte(`"format": 3`), 1),
		} {
			put(t, c, b.GetId(), "manifest.json", stored)
			all, err := c.List(t.Context())
			if err != nil || len(all) != 1 || !strings.Contains(all[0].GetDamage(), damage) ||
				(damage == "") != (all[0].GetDamage() == "") {
				t.Errorf("want the damage %q: %v, %v", damage, all, err)
			}
		}
	})
}

func TestPruneDeletesOnlyItsOwnExpiredBackups(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		now := midnight.Add(24 * time.Hour)
		at := func(of string, hour int) string {
			return backup.NewID(of, midnight.Add(time.Duration(hour)*time.Hour))
		}
		for _, b := range []*pb.Backup{
			manifest("other", midnight.Add(-2*week), false), manifest(cluster, midnight, false),
			manifest(cluster, midnight.Add(time.Hour), false), manifest(cluster, now, false),
		} {
			put(t, c, b.GetId(), backup.CellFile("a"), []byte("jobs"))
			must(t, c.Commit(t.Context(), b))
		}
		for _, unfinished := range []string{at(cluster, 2), at(cluster, 23), at("other", 2)} {
			put(t, c, unfinished, backup.ControlFile, []byte("tenants"))
		}
		must(t, c.Store.Put(t.Context(), "notes/manifest.json", strings.NewReader("mine")))
		kept, _, err := c.Prune(t.Context(), original, keep, now)
		names, listErr := c.Store.List(t.Context(), "")
		must(t, errors.Join(err, listErr))
		for i, name := range names {
			names[i], _, _ = strings.Cut(name, "/")
		}
		slices.Sort(names)
		want := []string{
			at("other", -2*7*24), at(cluster, 0), at("other", 2), at(cluster, 23),
			at(cluster, 24), "notes",
		}
		if got := slices.Compact(names); len(kept) != 2 || !slices.Equal(got, want) {
			t.Errorf("kept %d, and the target has %q, want %q", len(kept), got, want)
		}
	})
}

// Cell b is down from the third day on, for longer than the retention.
func TestRetentionKeepsACopyOfEveryCell(t *testing.T) {
	var all []*pb.Backup
	announced := map[string]time.Time{}
	for now := midnight; now.Before(midnight.Add(2 * week)); now = now.Add(time.Hour) {
		down := now.Sub(midnight) > 60*time.Hour
		all = keep.SetExpiry(slices.Insert(all, 0, manifest(cluster, now, down)), original, now)
		all = slices.DeleteFunc(all, func(b *pb.Backup) bool {
			expires := b.GetExpireTime().AsTime()
			if was, ok := announced[b.GetId()]; ok && !down && !was.Equal(expires) {
				t.Fatalf("the expiry of %s moved from %v to %v", b.GetId(), was, expires)
			}
			announced[b.GetId()] = expires
			return expires.Before(now)
		})
		if !slices.ContainsFunc(all, backup.Complete) || len(all) > 7+7+1 {
			t.Fatalf("at %v the backups are %v", now, all)
		}
		if day := now.Sub(midnight); day == 60*time.Hour && len(all) != 7+3 {
			t.Fatalf("want those of six hours and one for each day: %v", all)
		}
	}
	oldest := all[len(all)-1]
	if oldest.GetId() != backup.NewID(cluster, midnight.Add(60*time.Hour)) {
		t.Errorf("the oldest backup is %s, not the last complete one", oldest.GetId())
	}
}

func TestNamesStayInsideTheTarget(t *testing.T) {
	id := backup.NewID(cluster, midnight)
	for _, bad := range [][2]string{
		{"..", "x"}, {id + "/..", "x"}, {id, "../x"}, {id, "/x"}, {id, `..\x`}, {id, ""}, {id, "."},
	} {
		if backup.CheckName(bad[0], bad[1]) == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
