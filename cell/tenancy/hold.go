package tenancy

import (
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// A hold is a pause of a whole tenant during which time changes nothing either: no job expires, and
// no finished job is forgotten. A restore sets it, because the restored jobs may
// be out of date. An operator can set it for all tenants.

// Hold returns when the tenant's hold began, or false if it is not on hold.
func (ps Pauses) Hold() (since cell.Instant, held bool) {
	if ps == "" {
		return 0, false
	}
	p, _ := ps.Whole()
	return p.Since, p.Hold
}

// WithHold returns ps with a hold. An existing hold keeps its time.
func (ps Pauses) WithHold(since cell.Instant) Pauses {
	if _, held := ps.Hold(); held {
		return ps
	}
	return format([]Pause{{Hold: true, Since: since}}) + ps
}

// WithoutHold returns ps without its hold.
func (ps Pauses) WithoutHold() Pauses {
	return format(slices.DeleteFunc(slices.Collect(ps.All()), func(p Pause) bool { return p.Hold }))
}

// Restore describes a tenant's latest restore from a backup. Whatever was due between the two times
// may have happened without leaving a trace. The zero value means that there was no restore.
type Restore struct {
	// Saved is the time of the backup. No restored job was created later.
	Saved cell.Instant
	// At is the time of the restore.
	At cell.Instant
}

// Covers reports whether something that was due at a time may have happened before the restore.
func (r Restore) Covers(due cell.Instant) bool { return r.At != 0 && due <= max(r.At, r.Saved) }

// HoldForRestore records a restore, and puts the tenant on hold from then on.
func (p *TenantPolicy) HoldForRestore(r Restore) {
	p.Restore = r
	p.Pauses = p.Pauses.WithoutHold().WithHold(r.At)
}

// HeldForRestore reports whether the hold of the tenant's latest restore is still in effect.
func (p *TenantPolicy) HeldForRestore() bool {
	since, held := p.Pauses.Hold()
	return held && since == p.Restore.At
}
