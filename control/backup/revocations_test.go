package backup_test

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/backup/target"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func TestSequels(t *testing.T) {
	restoredAt := func(at cell.Instant) backup.History {
		return backup.History{Cluster: cluster, Created: 1, Restored: at}
	}
	backupOf := func(h backup.History, at cell.Instant) *pb.Backup {
		return &pb.Backup{
			ClusterId: h.Cluster, ClusterCreateTime: wire.Time(h.Created),
			RestoreTime: wire.Time(h.Restored), StartTime: timestamppb.New(at.Time()),
		}
	}
	earlier, own, next := restoredAt(0), restoredAt(10), restoredAt(50)
	rebuilt := backup.History{Cluster: cluster, Created: 40}
	b := backupOf(own, 20)

	var records []backup.Record
	for at, h := range map[cell.Instant]backup.History{5: earlier, 30: own, 45: rebuilt, 60: next} {
		revocation := state.Revocation{Time: at, Hash: [32]byte{1}}
		records = append(records, backup.Record{History: h, Revocation: revocation})
	}
	times := func(sequels []*backup.Sequel) (all []cell.Instant) {
		for _, s := range sequels {
			for _, r := range s.Revocations {
				all = append(all, r.Time)
			}
		}
		return all
	}

	for name, c := range map[string]struct {
		all          []*pb.Backup
		running      backup.History
		chain, apart []cell.Instant
	}{
		"a real restore followed":  {chain: []cell.Instant{30, 60}},
		"into a new control plane": {running: rebuilt, chain: []cell.Instant{30, 60}},
		"production still runs":    {running: own, chain: []cell.Instant{30}, apart: []cell.Instant{60}},
		"production took a backup": {
			all: []*pb.Backup{backupOf(own, 55)}, chain: []cell.Instant{30}, apart: []cell.Instant{60},
		},
		"a rehearsal overlaps both": {
			all: []*pb.Backup{backupOf(restoredAt(25), 70)}, chain: []cell.Instant{30, 60},
		},
		"the successor is replaced": {running: restoredAt(80), chain: []cell.Instant{30, 60}},
	} {
		chain, apart := backup.Sequels(b, append(c.all, b), records, c.running)
		if !slices.Equal(times(chain), c.chain) || !slices.Equal(times(apart), c.apart) {
			t.Errorf("%s: applied %v and left %v, want %v and %v",
				name, times(chain), times(apart), c.chain, c.apart)
		}
	}
}

// hangingStore does not answer writes while hung is set.
type hangingStore struct {
	backup.Store

	hung atomic.Bool
}

func (s *hangingStore) Put(ctx context.Context, name string, r io.Reader) error {
	if s.hung.Load() {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	return s.Store.Put(ctx, name, r)
}

// recording is a recorder whose state has one deleted tenant.
type recording struct {
	*backup.Recorder

	store *hangingStore
	view  state.View
}

func withRecorder(t *testing.T, test func(*testing.T, *recording)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		dir, err := target.Open("target", t.TempDir(), nil)
		must(t, err)
		s, now := state.New(), cell.InstantOf(time.Now())
		must(t, s.Apply(1, command.CreateCluster{ID: cluster, Time: now}).Refused)
		must(t, s.Apply(2, command.CreateTenant{Tenant: "acme", Time: now}).Refused)
		must(t, s.Apply(3, command.DeleteTenant{Tenant: "acme", Time: now}).Refused)

		r := &recording{store: &hangingStore{Store: dir}, view: s.View()}
		r.Recorder = backup.NewScheduler(
			backup.Config{Store: r.store, Interval: 12 * time.Hour, Retention: keep},
			backup.Source{View: s.View, Now: time.Now, Log: slog.New(slog.DiscardHandler)},
		).NewRecorder()

		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { r.Run(ctx) })
		defer running.Wait()
		defer cancel()
		synctest.Wait()
		test(t, r)
	})
}

// stored returns the revocations in the target.
func (r *recording) stored(t *testing.T) []state.Revocation {
	t.Helper()
	synctest.Wait()
	id := backup.NewID(cluster, time.Now())
	file, err := backup.Catalog{Store: r.store}.Open(t.Context(), id, backup.RevocationsFile)
	must(t, err)
	records, err := backup.ReadRecords(cluster, file)
	must(t, err)

	var all []state.Revocation
	for _, record := range records {
		if record.Hash != [32]byte{} {
			all = append(all, record.Revocation)
		}
	}
	return all
}

func TestRecordsOutlastEveryOlderBackup(t *testing.T) {
	withRecorder(t, func(t *testing.T, r *recording) {
		older := backup.NewID(cluster, time.Now().Add(-time.Hour)) + "/manifest.json"
		foreign := backup.NewID("other", time.Now().Add(-time.Hour)) + "/manifest.json"
		for _, name := range []string{older, foreign} {
			must(t, r.store.Put(t.Context(), name, strings.NewReader("damaged")))
		}

		paths, err := r.store.List(t.Context(), "revocations-")
		must(t, err)
		for _, path := range paths {
			must(t, r.store.Delete(t.Context(), path))
		}

		synctest.Sleep(2 * week)
		if got, want := r.stored(t), r.view.Revocations(); !slices.Equal(got, want) {
			t.Fatalf("the target has %v, want %v", got, want)
		}

		must(t, r.store.Delete(t.Context(), older))
		synctest.Sleep(24 * time.Hour)
		if got := r.stored(t); len(got) > 0 {
			t.Errorf("the target still has %v", got)
		}
	})
}

func TestHungTargetBlocksNoRevocation(t *testing.T) {
	withRecorder(t, func(t *testing.T, r *recording) {
		r.store.hung.Store(true)
		began := time.Now()
		for i := range byte(10) {
			r.Add(r.view, []state.Revocation{{Time: cell.InstantOf(began), Hash: [32]byte{i + 1}}})
			r.Wait(t.Context())
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("ten revocations waited for %v", took)
		}

		synctest.Sleep(15 * time.Second)
		if r.Check() == nil {
			t.Error("the target is not reported")
		}

		r.store.hung.Store(false)
		synctest.Sleep(5 * time.Minute)
		if got, err := r.stored(t), r.Check(); len(got) != 11 || err != nil {
			t.Errorf("the target has %d records (error %v), want 11", len(got), err)
		}
	})
}
