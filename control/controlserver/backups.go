package controlserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/state"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// backupStartDelay gives agents time to register with a new leader before its first backup.
	backupStartDelay = 5 * time.Second
	// backupFailureDelay is the wait after a failed backup, unless the interval is shorter.
	backupFailureDelay = time.Minute
	// targetTimeout limits listing a target or deleting from it.
	targetTimeout = 2 * time.Minute
	// backupRestDivisor gives the part of the interval that passes between the end of a backup and
	// the next scheduled one, so that slow backups do not load the cells without a break.
	backupRestDivisor = 4
	// staleIntervals is the age, in intervals, above which the newest backup is stale.
	staleIntervals = 3
)

// BackupConfig configures backups.
type BackupConfig struct {
	// Store receives scheduled backups, and Target is its name for operators. If Store is nil,
	// backups are taken only for callers that download them.
	Store  backup.Store
	Target string
	// Interval is the time between the starts of scheduled backups.
	Interval  time.Duration
	Retention backup.Retention
	// BytesPerSecond limits how fast snapshots are read. 0 means no limit.
	BytesPerSecond int64
	// SaveLocal saves the log of the only cell, or of the control plane if id is empty. A process
	// with Config.OnlyCell needs it for backups and snapshots.
	SaveLocal func(ctx context.Context, id cell.ID, w io.Writer) error
	// Files returns other files to include, by name. It may be nil.
	Files func() (map[string][]byte, error)
}

// backupScheduler takes the backups for the configured target during one term of leadership. The
// target is its only durable state.
type backupScheduler struct {
	server *Server
	busy   chan struct{} // holds a token while a backup is written

	mu        sync.Mutex
	since     time.Time            // when this leader could first have taken a backup
	known     []*fairleadv1.Backup // the cluster's backups in the target, newest first
	own       []*fairleadv1.Backup // those of its own history and its predecessors
	listed    bool                 // known is valid
	lastError error
	failedAt  time.Time
}

func newBackupScheduler(s *Server) *backupScheduler {
	return &backupScheduler{server: s, busy: make(chan struct{}, 1), since: s.cfg.Now()}
}

// backupHistory returns the history to which new backups belong.
func (s *Server) backupHistory() backup.History {
	c, _ := s.machine.View().Cluster()
	return backup.History{Cluster: c.ID, Created: c.Created, Restored: c.Restored}
}

func (x *backupScheduler) catalog() backup.Catalog {
	return backup.Catalog{Store: x.server.cfg.Backup.Store}
}

// run takes a backup whenever the newest is older than the interval, until ctx ends.
func (x *backupScheduler) run(ctx context.Context) {
	cfg := &x.server.cfg
	delay := min(backupStartDelay, cfg.Backup.Interval)
	_ = x.prune(ctx) // for the status; it reports its own failure
	for pause(ctx, delay) == nil {
		delay = min(backupFailureDelay, cfg.Backup.Interval)
		if !hasCells(x.server.machine.View()) {
			// A rebuilt control plane must not add a backup that a restore could mistake for the
			// newest.
			x.mu.Lock()
			x.since = cfg.Now()
			x.mu.Unlock()
			continue
		}
		if len(x.busy) > 0 {
			continue // a manual backup is running, and may make this one unnecessary
		}
		err := x.prune(ctx)
		wait := x.untilDue()
		if wait <= 0 {
			began, run := time.Now(), x.newRun()
			run.manifest.Scheduled = true
			err = x.create(ctx, run)
			wait = max(cfg.Backup.Interval-time.Since(began), cfg.Backup.Interval/backupRestDivisor)
		}
		if err == nil {
			delay = wait
		}
	}
}

func hasCells(v state.View) bool {
	for range v.Cells("") {
		return true
	}
	return false
}

func (x *backupScheduler) untilDue() time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	cfg := &x.server.cfg
	for _, b := range x.own {
		// A backup from the future was taken with a wrong clock, and must not stop the schedule.
		if age := cfg.Now().Sub(b.GetStartTime().AsTime()); age >= 0 && b.GetDamage() == "" {
			return cfg.Backup.Interval - age
		}
	}
	return 0
}

// create takes a backup into the target, and deletes the expired ones.
func (x *backupScheduler) create(ctx context.Context, run *backupRun) error {
	b := run.manifest
	err := run.take(ctx)
	finish, cancel := context.WithTimeout(ctx, targetTimeout)
	defer cancel()
	if err == nil {
		err = x.catalog().Commit(finish, b)
	}
	if err != nil {
		_ = x.catalog().Remove(finish, b.GetId()) // otherwise a later prune removes the files
		x.report(ctx, err)
		return err
	}
	if !b.GetScheduled() {
		keep := x.server.cfg.Backup.Retention.Daily
		b.ExpireTime = timestamppb.New(b.GetStartTime().AsTime().Add(keep))
	}
	added := []*fairleadv1.Backup{proto.CloneOf(b)}
	x.mu.Lock()
	x.known, x.own, x.lastError = slices.Concat(added, x.known), slices.Concat(added, x.own), nil
	x.mu.Unlock()
	if backup.Complete(b) {
		x.server.cfg.Log.InfoContext(ctx, "backup finished", "backup", b.GetId())
	} else {
		x.report(ctx, fmt.Errorf("backup %s is partial: %s", b.GetId(), backup.DescribeGaps(b)))
	}
	_ = x.prune(ctx) // it reports its own failure, and the backup is stored
	return nil
}

// prune deletes expired backups, and remembers the others.
func (x *backupScheduler) prune(ctx context.Context) error {
	s := x.server
	history := s.backupHistory()
	if history.Cluster == "" {
		return nil
	}
	call, cancel := context.WithTimeout(ctx, targetTimeout)
	defer cancel()
	kept, listed, err := x.catalog().Prune(call, history, s.cfg.Backup.Retention, s.cfg.Now())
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

func (x *backupScheduler) report(ctx context.Context, err error) {
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	x.server.cfg.Log.WarnContext(ctx, "backup failed; retrying", "error", err)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lastError, x.failedAt = err, x.server.cfg.Now()
}

// BackupStatus returns the status of scheduled backups. It returns nil if this replica does not
// lead or no target is configured. It does not block.
func (s *Server) BackupStatus() *fairleadv1.GetBackupStatusResponse {
	r := s.leadership.Load()
	if r == nil || s.cfg.Backup.Store == nil {
		return nil
	}
	x, interval := r.backups, s.cfg.Backup.Interval
	x.mu.Lock()
	defer x.mu.Unlock()
	m := &fairleadv1.GetBackupStatusResponse{
		Target: s.cfg.Backup.Target, Interval: durationpb.New(interval),
	}
	since := x.since
	if i := slices.IndexFunc(x.own, backup.Complete); i >= 0 {
		m.NewestId, m.NewestTime = x.own[i].GetId(), x.own[i].GetStartTime()
		since = m.GetNewestTime().AsTime()
	}
	age := max(0, s.cfg.Now().Sub(since))
	m.Age, m.Stale = durationpb.New(age), age > staleIntervals*interval
	if x.lastError != nil {
		m.LastError, m.LastErrorTime = x.lastError.Error(), timestamppb.New(x.failedAt)
	}
	return m
}

// lastExpiry returns when the last backup with a deleted tenant's data expires, or nil if the
// target has none. If the target could not be listed, it returns the latest possible time.
func (x *backupScheduler) lastExpiry(d state.Deletion) *timestamppb.Timestamp {
	s := x.server
	if s.cfg.Backup.Store == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	erased := cmp.Or(d.Finished, s.instant()).Time()
	latest := timestamppb.New(erased.Add(s.cfg.Backup.Retention.Daily))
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
