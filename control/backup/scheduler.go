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
	"github.com/fairlead/fairlead/control/internal/sleep"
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
func (x *Scheduler) history() History {
	c, _ := x.source.View().Cluster()
	return History{Cluster: c.ID, Created: c.Created, Restored: c.Restored}
}

func (x *Scheduler) catalog() Catalog {
	return Catalog{Store: x.cfg.Store}
}

// Run takes a backup whenever the newest is older than the interval, until ctx ends.
func (x *Scheduler) Run(ctx context.Context) {
	delay := min(startDelay, x.cfg.Interval)
	_ = x.prune(ctx) // for the status; it reports its own failure
	for sleep.For(ctx, delay) == nil {
		delay = min(failureDelay, x.cfg.Interval)
		if !hasCells(x.source.View()) {
			// A rebuilt control plane must not add a backup that a restore could mistake for the
			// newest.
			x.mu.Lock()
			x.since = x.source.Now()
			x.mu.Unlock()
			continue
		}
		if !x.busy.TryAcquire(1) {
			continue // a manual backup is running, and may make this one unnecessary
		}
		x.busy.Release(1)
		err := x.prune(ctx)
		wait := x.untilDue()
		if interrupted := x.findInterrupted(ctx); interrupted != nil || wait <= 0 {
			wait, err = x.createScheduled(ctx, interrupted)
		}
		if err == nil {
			delay = wait
		}
	}
}

// createScheduled takes a backup, or resumes one if interrupted is not nil. It returns the time
// until the next one.
func (x *Scheduler) createScheduled(
	ctx context.Context, interrupted *checkpoint,
) (time.Duration, error) {
	r := x.newRun(&pb.Backup{Scheduled: true}, ignoreProgress)
	if interrupted != nil {
		r.manifest, r.interrupted = interrupted.manifest, interrupted
		x.source.Log.InfoContext(ctx, "resuming an interrupted backup", "backup", r.manifest.GetId())
		x.noteInterruption(r.manifest)
	}

	err := x.create(ctx, r)
	age := max(0, x.source.Now().Sub(r.manifest.GetStartTime().AsTime()))
	return max(x.cfg.Interval-age, x.cfg.Interval/restDivisor), err
}

func hasCells(v state.View) bool {
	for range v.Cells("") {
		return true
	}
	return false
}

func (x *Scheduler) untilDue() time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, b := range x.own {
		// A backup from the future was taken with a wrong clock, and must not stop the schedule.
		if age := x.source.Now().Sub(b.GetStartTime().AsTime()); age >= 0 && b.GetDamage() == "" {
			return x.cfg.Interval - age
		}
	}
	return 0
}

func ignoreProgress(string, string, int64, []byte) error { return nil }

// Create takes a manual backup into the target.
func (x *Scheduler) Create(ctx context.Context, progress Progress) (*pb.Backup, error) {
	b := &pb.Backup{}
	return b, x.create(ctx, x.newRun(b, progress))
}

// List returns the target's backups, newest first, with their expiry times.
func (x *Scheduler) List(ctx context.Context) (*pb.ListBackupsResponse, error) {
	ctx, catalog, stop := x.watchedCatalog(ctx)
	defer stop()
	listing, err := catalog.ListAll(ctx)
	x.cfg.Retention.SetExpiry(listing.GetBackups(), x.history(), x.source.Now())
	return listing, err
}

// create takes a backup into the target, and deletes the expired ones.
func (x *Scheduler) create(ctx context.Context, r *run) error {
	b := r.manifest
	defer func() { x.running.Delete(b.GetId()) }()
	err := r.take(ctx)
	if err == nil {
		err = x.commit(ctx, b)
	}
	if err != nil {
		x.abandon(ctx, b, err)
		return err
	}

	if !b.GetScheduled() {
		keep := x.cfg.Retention.Daily
		b.ExpireTime = timestamppb.New(b.GetStartTime().AsTime().Add(keep))
	}
	added := []*pb.Backup{proto.CloneOf(b)}
	x.mu.Lock()
	x.known, x.own, x.lastError = slices.Concat(added, x.known), slices.Concat(added, x.own), nil
	x.mu.Unlock()

	switch {
	case !Complete(b):
		x.report(ctx, fmt.Errorf("backup %s is partial: %s", b.GetId(), DescribeGaps(b)))
	case b.GetHoursError() != "":
		x.report(ctx, fmt.Errorf("backup %s lacks cost and SLO records: %s", b.GetId(), b.GetHoursError()))
	case r.pruneError != nil:
		x.report(ctx, fmt.Errorf("deleting expired cost and SLO records: %w", r.pruneError))
	default:
		x.source.Log.InfoContext(ctx, "backup finished", "backup", b.GetId())
	}
	_ = x.prune(ctx) // it reports its own failure, and the backup is stored
	return nil
}

// commit stores a backup's manifest in place of its checkpoint.
func (x *Scheduler) commit(ctx context.Context, b *pb.Backup) error {
	ctx, catalog, stop := x.watchedCatalog(ctx)
	defer stop()
	if err := x.confirm(ctx); err != nil {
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
func (x *Scheduler) confirm(ctx context.Context) error {
	if x.source.Confirm(ctx) != nil {
		return cmp.Or(context.Cause(ctx), ErrLeaderChanged)
	}
	return nil
}

// abandon reports a backup that did not finish. It removes the files, unless the next leader will
// resume the backup.
func (x *Scheduler) abandon(ctx context.Context, b *pb.Backup, cause error) {
	interrupted := ctx.Err() != nil || x.confirm(ctx) != nil
	if !interrupted {
		x.report(ctx, cause)
	} else if b.GetId() != "" {
		x.source.Log.WarnContext(ctx, "backup interrupted",
			"backup", b.GetId(), "resumable", b.GetScheduled(), "error", cause)
	}
	if interrupted && b.GetScheduled() {
		return
	}

	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = x.catalog().Remove(cleanup, b.GetId()) // findInterrupted finds what remains
}

// prune deletes expired backups, and remembers the others.
func (x *Scheduler) prune(ctx context.Context) error {
	history := x.history()
	if history.Cluster == "" {
		return nil
	}
	call, catalog, stop := x.watchedCatalog(ctx)
	defer stop()
	kept, listed, err := catalog.Prune(call, history, x.cfg.Retention, x.source.Now())
	if listed {
		own, _ := history.Lineage(kept)
		x.mu.Lock()
		x.known, x.own, x.listed = kept, own, true
		x.mu.Unlock()
	}
	if err != nil {
		x.report(ctx, err)
	}
	return err
}

func (x *Scheduler) report(ctx context.Context, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	x.source.Log.WarnContext(ctx, "backup failed; retrying", "error", err)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lastError, x.failedAt = err, x.source.Now()
}

// Status returns the status of scheduled backups. It does not block.
func (x *Scheduler) Status() *pb.GetBackupStatusResponse {
	interval := x.cfg.Interval
	x.mu.Lock()
	defer x.mu.Unlock()
	m := &pb.GetBackupStatusResponse{
		Target: x.cfg.Target, Interval: durationpb.New(interval),
	}
	since := x.since
	if i := slices.IndexFunc(x.own, Complete); i >= 0 {
		m.NewestId, m.NewestTime = x.own[i].GetId(), x.own[i].GetStartTime()
		since = m.GetNewestTime().AsTime()
	}
	age := max(0, x.source.Now().Sub(since))
	m.Age, m.Stale = durationpb.New(age), age > staleIntervals*interval
	if x.lastError != nil {
		m.LastError, m.LastErrorTime = x.lastError.Error(), timestamppb.New(x.failedAt)
	}
	return m
}

// LastExpiry returns when the last backup with a deleted tenant's data expires, or nil if the
// target has none. If the target could not be listed, it returns the latest possible time.
func (x *Scheduler) LastExpiry(d state.Deletion) *timestamppb.Timestamp {
	if x.cfg.Store == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	erased := cmp.Or(d.Finished, cell.InstantOf(x.source.Now())).Time()
	latest := timestamppb.New(erased.Add(x.cfg.Retention.Daily))
	if !x.listed {
		return latest
	}
	var last *timestamppb.Timestamp
	for _, b := range x.known {
		before := b.GetFinishTime() != nil && b.GetFinishTime().AsTime().Before(d.Created.Time())
		expires := cmp.Or(b.GetExpireTime(), latest)
		if !before && !b.GetStartTime().AsTime().After(erased) && expires.AsTime().After(last.AsTime()) {
			last = expires
		}
	}
	return last
}
