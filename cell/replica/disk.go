package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/fairlead/fairlead/cell/shed"
)

const (
	// DiskFreeMinDefault is the default of [Config.DiskFreeMin], in addition to the log's own
	// reserve. It covers the files that grow beside the log, and a second of the log's writes.
	DiskFreeMinDefault = 128 << 20
	// diskInterval is the interval between checks of the disk and the load.
	diskInterval = shed.Interval
	// diskCheckBytes of entries cause an earlier check. One interval's results can otherwise grow
	// the state beyond what a disk that has just filled can snapshot.
	diskCheckBytes = 2 << 20
	// LimitDiskFree is the name of the limit that [DiskError] reports.
	LimitDiskFree = "disk_free_bytes_min"
)

// Disk describes the space on the log's disk.
type Disk struct {
	Free     int64 // bytes available to any process
	Reserved int64 // bytes that the log has reserved for its next files
	Missing  int64 // bytes that the log still needs to reserve
	Smallest int64 // bytes that the replica with the smallest disk can use in all; 0 if unknown
	Used     int64 // bytes of the log and its snapshot

	// Name is this replica's name, or empty outside a cluster.
	Name string
	// Followers holds the disks of the other voters that respond, by name. FollowersNeeded of them
	// complete a majority.
	Followers       map[string]Disk
	FollowersNeeded int
}

// DiskState is the result of a disk check.
type DiskState struct {
	Disk
	Min int64 // the minimum for Free, including Missing

	followers []diskMargin // most space first
	// limiting is the disk with the least space in the majority that has the most. The leader is
	// always part of that majority.
	limiting diskMargin
	usable   int64 // by each replica of that majority, including the space that it uses now
}

// diskMargin is one replica's free space and its minimum.
type diskMargin struct {
	follower  string // empty for the leader
	free, min int64
	usable    int64
}

func (m diskMargin) left() int64 { return m.free - m.min }

func (d *Disk) margin(follower string, freeMin int64) diskMargin {
	m := diskMargin{follower: follower, free: d.Free, min: freeMin}
	m.usable = max(1, d.Free+d.Reserved+d.Used-min(freeMin, DiskFreeMinDefault))
	if d.Missing > 0 {
		// The log reserves any freed space first.
		m.min = max(m.min, d.Free+1) + d.Missing
	}
	return m
}

// assessDisks works out how much a majority of the cell's voters can still store.
func assessDisks(found Disk, freeMin int64) *DiskState {
	own := found.margin("", freeMin)
	d := &DiskState{Disk: found, Min: own.min, limiting: own, usable: own.usable}

	for name, disk := range found.Followers {
		d.followers = append(d.followers, disk.margin(name, freeMin))
	}
	slices.SortFunc(d.followers, func(a, b diskMargin) int { return cmp.Compare(b.left(), a.left()) })

	for _, m := range d.followers[:min(found.FollowersNeeded, len(d.followers))] {
		d.usable = min(d.usable, m.usable)
		if m.left() < d.limiting.left() {
			d.limiting = m
		}
	}
	return d
}

// Full reports whether the leader, or a follower that its majority needs, has too little space.
func (d *DiskState) Full() bool { return d.limiting.left() < 0 }

// FullReplicas returns the sorted names of the voters that have too little space.
func (d *DiskState) FullReplicas() (names []string) {
	if d.Name != "" && d.Free < d.Min {
		names = append(names, d.Name)
	}
	for _, m := range d.followers {
		if m.left() < 0 {
			names = append(names, m.follower)
		}
	}
	slices.Sort(names)
	return names
}

// watchDisk checks the free space. A failed check changes nothing, since the log itself fails
// loudly when it cannot write.
func (r *Replica) watchDisk() {
	if r.cfg.Disk == nil {
		return
	}

	found, err := r.cfg.Disk()
	if errors.Is(err, errors.ErrUnsupported) {
		return
	}

	warned := r.diskUnknown.Swap(err != nil)
	if err != nil {
		if !warned {
			r.cfg.Logger.Warn("cannot read free disk space", "error", err)
		}
		return
	}

	now := assessDisks(found, r.cfg.DiskFreeMin)
	before := r.disk.Swap(now)
	r.diskUse.checked()

	switch was := before != nil && before.Full(); {
	case now.Full() && !was:
		r.cfg.Logger.Warn("disk nearly full; rejecting submissions but accepting outcomes",
			"free_bytes", now.limiting.free, "min_bytes", now.limiting.min,
			"replicas", now.FullReplicas())
	case was && !now.Full():
		r.cfg.Logger.Info("disk space is available again; accepting submissions",
			"free_bytes", now.Free, "min_bytes", now.Min)
	}
}

// countProposed tells the leader about the disk after every diskCheckBytes of entries.
func (r *Replica) countProposed(bytes int) {
	r.diskUse.proposed += bytes
	if r.diskUse.proposed < diskCheckBytes {
		return
	}
	r.diskUse.proposed = 0

	r.watchDisk()
	r.Update(func(v View) {
		if d := r.disk.Load(); d != nil && v.Current() {
			v.Leader.SetUsableDisk(d.usable)
		}
	})
}

// diskUse counts the job bytes that the last disk check did not see, because a flood can fill the
// disk between two checks.
type diskUse struct {
	since    atomic.Int64 // reserved since the last check
	inFlight atomic.Int64 // of calls in progress
	unseen   atomic.Int64 // of calls that were in progress at the last check
	proposed int          // see countProposed; owned by the run loop
}

func (u *diskUse) checked() {
	u.unseen.Store(u.inFlight.Load())
	u.since.Store(0)
}

func (u *diskUse) bytes() int64 { return u.since.Load() + u.unseen.Load() }

// DiskError rejects new jobs while the disk is nearly full. It is not the caller's fault.
type DiskError struct{ Free, Min int64 }

func (e *DiskError) Error() string {
	const mib = 1 << 20
	return fmt.Sprintf("too little disk space: the cell's disk has %d MiB free, and new jobs "+
		"need %d MiB (%s); free some space or let jobs finish, since outcomes are still accepted",
		e.Free/mib, (e.Min+mib-1)/mib, LimitDiskFree)
}

// CheckCapacity returns nil if the cell accepts new jobs, ErrDraining while it is being drained,
// and a *DiskError while its disk is nearly full.
func (r *Replica) CheckCapacity() error {
	if r.draining.Load() {
		return ErrDraining
	}
	return r.CheckDisk()
}

// CheckDisk is CheckCapacity without the drain check. It suits jobs that come from another cell,
// since their placement already considered draining.
func (r *Replica) CheckDisk() error {
	d := r.disk.Load()
	if d == nil {
		return nil
	}

	// The disk is full, or much has arrived since the last check.
	if d.limiting.left() < r.diskUse.bytes() {
		r.watchDisk()
		d = r.disk.Load()
	}

	if free := d.limiting.free - r.diskUse.bytes(); free < d.limiting.min {
		return &DiskError{Free: max(0, free), Min: d.limiting.min}
	}
	return nil
}

// ErrDraining rejects new jobs while the cell is being drained.
var ErrDraining = errors.New(
	"it accepts no new jobs because it is being drained: nothing was done, try again later")

// ReserveDisk counts the bytes of a call against the free disk space. The caller must call
// ReleaseDisk with the same number when the call is done.
func (r *Replica) ReserveDisk(bytes int64) {
	r.diskUse.inFlight.Add(bytes)
	r.diskUse.since.Add(bytes)
}

// ReleaseDisk ends a reservation. Its bytes still count until the next check of the disk.
func (r *Replica) ReleaseDisk(bytes int64) { r.diskUse.inFlight.Add(-bytes) }

// SetDraining starts or stops rejecting new jobs, until this leadership ends.
func (r *Replica) SetDraining(draining bool) {
	if r.draining.Swap(draining) != draining {
		r.cfg.Logger.Info("drain mode changed", "draining", draining)
	}
}
