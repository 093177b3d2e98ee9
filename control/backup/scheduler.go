package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/sleep"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// startDelay gives agents time to register with a new leader before its first backup.
	startDelay = 5 * time.Second
	// failureDelay is the wait after a failed backup, unless the interval is shorter.
	failureDelay = time.Minute
	// cleanupTimeout limits removing the files of a failed backup. The schedule removes the rest.
	cleanupTimeout = 5 * time.Second
	// restDivisor gives the part of the interval that passes between the end of a backup and
	// the next scheduled one, so that slow backups do not load the cells without a break.
	restDivisor = 4
	// staleIntervals is the age, in intervals, above which the newest backup is stale.
	staleIntervals = 3
)

// Config configures backups.
type Config struct {
	// Store receives scheduled backups, and Target is its name for operators. If Store is nil,
	// backups are taken only for callers that download them.
	Store  Store
	Target string
	// Interval is the time between the starts of scheduled backups.
	Interval  time.Duration
	Retention Retention
	// BytesPerSecond limits how fast snapshots are read. 0 means no limit.
	BytesPerSecond int64
	// Files returns other files to include, by name. It may be nil.
	Files func() (map[string][]byte, error)
}

// Source is the control plane whose cluster is backed up.
type Source struct {
	View func() state.View
	// SaveLog writes a snapshot of a cell, or of the control plane if id is empty.
	SaveLog func(ctx context.Context, id cell.ID, w io.Writer) error
	// Hours has the cost and SLO records. It may be nil.
	Hours Hours
	// Confirm returns an error unless this replica still leads the control plane.
	Confirm      func(ctx context.Context) error
	SingleServer bool
	Now          func() time.Time
	Log          *slog.Logger
}

// Scheduler takes the backups for the configured target during one term of leadership. The
// target is its only durable state.
type Scheduler struct {
	cfg    Config
	source Source
	busy   *semaphore.Weighted // held while a backup is written
	// running has the ids of the backups that this scheduler is writing.
	running sync.Map
	// snapshotStalls counts the backups that ended while they waited for a snapshot.
	snapshotStalls atomic.Int32

	mu        sync.Mutex
	since     time.Time    // when this leader could first have taken a backup
	known     []*pb.Backup // the cluster's backups in the target, newest first
	own       []*pb.Backup // those of its own history and its predecessors
	listed    bool         // known is valid
	lastError error
	failedAt  time.Time
}

// NewScheduler returns a scheduler. It takes only manual backups until Run is called.
func NewScheduler(cfg Config, source Source) *Scheduler {
	return &Scheduler{cfg: cfg, source: source, busy: semaphore.NewWeighted(1), since: source.Now()}
}

// history returns the history to which new backups belong.
func (s *Scheduler) history() History { return HistoryIn(s.source.View()) }

func (s *Scheduler) catalog() Catalog {
	return Catalog{Store: s.cfg.Store}
}

// Run takes a backup whenever the newest is older than the interval, until ctx ends.
func (s *Scheduler) Run(ctx context.Context) {
	delay := min(startDelay, s.cfg.Interval)
	_ = s.prune(ctx) // for the status; it reports its own failure
	for sleep.For(ctx, delay) == nil {
		delay = min(failureDelay, s.cfg.Interval)
		if !hasCells(s.source.View()) || s.onHold() {
			// A rebuilt control plane or a rehearsal must not add a backup that a restore could
			// mistake for the newest.
			s.mu.Lock()
			s.since = s.source.Now()
			s.mu.Unlock()
			continue
		}

		if !s.busy.TryAcquire(1) {
			continue // a manual backup is running, and may make this one unnecessary
		}

		s.busy.Release(1)
		err := s.prune(ctx)
		wait := s.untilDue()
		if interrupted := s.findInterrupted(ctx); interrupted != nil || wait <= 0 {
			wait, err = s.createScheduled(ctx, interrupted)
		}
		if err == nil {
			delay = wait
		}
	}
}

// createScheduled takes a backup, or resumes one if interrupted is not nil. It returns the time
// until the next one.
func (s *Scheduler) createScheduled(
	ctx context.Context, interrupted *checkpoint,
) (time.Duration, error) {
	r := s.newRun(&pb.Backup{Scheduled: true}, ignoreProgress)
	if interrupted != nil {
		r.manifest, r.interrupted = interrupted.manifest, interrupted
		s.source.Log.InfoContext(ctx, "resuming an interrupted backup",
			"backup", r.manifest.GetId())
		s.noteInterruption(r.manifest)
	}

	err := s.create(ctx, r)
	age := max(0, s.source.Now().Sub(r.manifest.GetStartTime().AsTime()))
	return max(s.cfg.Interval-age, s.cfg.Interval/restDivisor), err
}

// ErrOnHold means that a restored server or cluster must not write to its target yet.
var ErrOnHold = errors.New("nothing is written to the backup target after a restore, until you run " +
	"fairlead cluster resume")

// onHold reports whether the target must be left as it is.
func (s *Scheduler) onHold() bool { return s.source.View().OnHold().Backups != 0 }

func hasCells(v state.View) bool {
	for range v.Cells("") {
		return true
	}
	return false
}

func (s *Scheduler) untilDue() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.own {
		// A backup from the future was taken with a wrong clock, and must not stop the schedule.
		if age := s.source.Now().Sub(b.GetStartTime().AsTime()); age >= 0 && b.GetDamage() == "" {
			return s.cfg.Interval - age
		}
	}
	return 0
}

func ignoreProgress(string, string, int64, []byte) error { return nil }

// Create takes a manual backup into the target.
func (s *Scheduler) Create(ctx context.Context, progress Progress) (*pb.Backup, error) {
	if s.onHold() {
		return nil, fmt.Errorf("%w; --target can name another directory or bucket", ErrOnHold)
	}

	b := &pb.Backup{}
	return b, s.create(ctx, s.newRun(b, progress))
}

// List returns the target's backups, newest first, with their expiry times.
func (s *Scheduler) List(ctx context.Context) (*pb.ListBackupsResponse, error) {
	ctx, catalog, stop := s.watchedCatalog(ctx)
	defer stop()
	listing, err := catalog.ListAll(ctx)
	s.cfg.Retention.SetExpiry(listing.GetBackups(), s.history(), s.source.Now())
	return listing, err
}

// create takes a backup into the target, and deletes the expired ones.
func (s *Scheduler) create(ctx context.Context, r *run) error {
	b := r.manifest
	defer func() { s.running.Delete(b.GetId()) }()
	err := r.take(ctx)
	if err == nil {
		err = s.commit(ctx, b)
	}
	if err != nil {
		s.abandon(ctx, b, err)
		return err
	}

	if !b.GetScheduled() {
		keep := s.cfg.Retention.Daily
		b.ExpireTime = timestamppb.New(b.GetStartTime().AsTime().Add(keep))
	}
	added := []*pb.Backup{proto.CloneOf(b)}
	s.mu.Lock()
	s.known, s.own, s.lastError = slices.Concat(added, s.known), slices.Concat(added, s.own), nil
	s.mu.Unlock()

	switch {
	case !Complete(b):
		s.report(ctx, fmt.Errorf("backup %s is partial: %s", b.GetId(), DescribeGaps(b)))
	case b.GetHoursError() != "":
		s.report(ctx, fmt.Errorf("backup %s lacks cost and SLO records: %s",
			b.GetId(), b.GetHoursError()))
	case r.pruneError != nil:
		s.report(ctx, fmt.Errorf("deleting expired cost and SLO records: %w", r.pruneError))
	default:
		s.source.Log.InfoContext(ctx, "backup finished", "backup", b.GetId())
	}
	_ = s.prune(ctx) // it reports its own failure, and the backup is stored
	return nil
}

// commit stores a backup's manifest in place of its checkpoint.
func (s *Scheduler) commit(ctx context.Context, b *pb.Backup) error {
	ctx, catalog, stop := s.watchedCatalog(ctx)
	defer stop()
	if err := s.confirm(ctx); err != nil {
		return err
	}
	if err := catalog.Commit(ctx, b); err != nil {
		return err
	}
	_ = catalog.Store.Delete(ctx, b.GetId()+"/"+checkpointFile) // it is ignored next to a manifest
	return nil
}

// ErrLeaderChanged is returned if the control plane's leader changes during a backup.
var ErrLeaderChanged = errors.New("the control plane's leader changed during the backup")

// confirm returns [ErrLeaderChanged] unless this replica still leads. A former leader must stop,
// because its state may be old, and because its successor resumes or removes the backup.
func (s *Scheduler) confirm(ctx context.Context) error {
	if s.source.Confirm(ctx) != nil {
		return cmp.Or(context.Cause(ctx), ErrLeaderChanged)
	}
	return nil
}

// abandon reports a backup that did not finish. It removes the files, unless the next leader will
// resume the backup.
func (s *Scheduler) abandon(ctx context.Context, b *pb.Backup, cause error) {
	interrupted := ctx.Err() != nil || s.confirm(ctx) != nil
	if !interrupted {
		s.report(ctx, cause)
	} else if b.GetId() != "" {
		s.source.Log.WarnContext(ctx, "backup interrupted",
			"backup", b.GetId(), "resumable", b.GetScheduled(), "error", cause)
	}
	if interrupted && b.GetScheduled() {
		return
	}

	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = s.catalog().Remove(cleanup, b.GetId()) // findInterrupted finds what remains
}

// prune deletes expired backups, and remembers the others.
func (s *Scheduler) prune(ctx context.Context) error {
	history := s.history()
	if history.Cluster == "" || s.onHold() {
		return nil
	}

	call, catalog, stop := s.watchedCatalog(ctx)
	defer stop()
	kept, listed, err := catalog.Prune(call, history, s.cfg.Retention, s.source.Now())
	if listed {
		own, _ := history.Lineage(kept)
		s.mu.Lock()
		s.known, s.own, s.listed = kept, own, true
		s.mu.Unlock()
	}

	if err != nil {
		s.report(ctx, err)
	}
	return err
}

func (s *Scheduler) report(ctx context.Context, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	s.source.Log.WarnContext(ctx, "backup failed; retrying", "error", err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastError, s.failedAt = err, s.source.Now()
}

// Status returns the status of scheduled backups. It does not block.
func (s *Scheduler) Status() *pb.GetBackupStatusResponse {
	interval := s.cfg.Interval
	s.mu.Lock()
	defer s.mu.Unlock()

	m := &pb.GetBackupStatusResponse{
		Target: s.cfg.Target, Interval: durationpb.New(interval),
	}
	since := s.since
	if i := slices.IndexFunc(s.own, Complete); i >= 0 {
		m.NewestId, m.NewestTime = s.own[i].GetId(), s.own[i].GetStartTime()
		since = m.GetNewestTime().AsTime()
	}

	age := max(0, s.source.Now().Sub(since))
	m.Age, m.Stale = durationpb.New(age), age > staleIntervals*interval
	if s.lastError != nil {
		m.LastError, m.LastErrorTime = s.lastError.Error(), timestamppb.New(s.failedAt)
	}
	return m
}

// LastExpiry returns when the last backup with a deleted tenant's data expires, or nil if the
// target has none. If the target could not be listed, it returns the latest possible time.
func (s *Scheduler) LastExpiry(d state.Deletion) *timestamppb.Timestamp {
	if s.cfg.Store == nil {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	erased := cmp.Or(d.Finished, cell.InstantOf(s.source.Now())).Time()
	latest := timestamppb.New(erased.Add(s.cfg.Retention.Daily))
	if !s.listed {
		return latest
	}

	var last *timestamppb.Timestamp
	for _, b := range s.known {
		before := b.GetFinishTime() != nil && b.GetFinishTime().AsTime().Before(d.Created.Time())
		expires := cmp.Or(b.GetExpireTime(), latest)
		if !before && !b.GetStartTime().AsTime().After(erased) && expires.AsTime().After(last.AsTime()) {
			last = expires
		}
	}
	return last
}
