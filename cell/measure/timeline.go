package measure

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
)

const (
	// TimelineSteps limits the steps of a timeline.
	TimelineSteps = 120
	// usersMax limits the tenants that a step names.
	usersMax = 8
)

// timelineWindows returns the periods that timelines cover. Each step divides the next longer one,
// so the timelines of different cells can be added up.
func timelineWindows() [4]time.Duration {
	return [...]time.Duration{2 * time.Minute, 10 * time.Minute, time.Hour, 24 * time.Hour}
}

// CheckTimelineWindow returns a *cell.FieldError unless [Cell.Timeline] supports the window.
func CheckTimelineWindow(field string, d time.Duration) error {
	windows := timelineWindows()
	if slices.Contains(windows[1:], d) {
		return nil
	}
	return cell.Invalidf(field, "use 10m, 1h or 24h", "is %v, which is not a supported window", d)
}

// SlotUse describes a cell's slots and waits over a period. Numbers of slots are averages.
type SlotUse struct {
	Start   cell.Instant
	Covered time.Duration // the part of the period that has data
	// Held counts the free slots that were held back from backlogs.
	Slots, Used, Held float64
	// Connected is Slots with those that other cells count as their own.
	Connected float64
	// Users holds the largest users, largest first. Readers share it, so it is never modified.
	Users []SlotUser
	// FloodWait is the longest wait of the flooding lanes. Waits covers the lanes that are not
	// delayed by their own backlog or limits, by cell.Class.Index. While most tenants are affected, it
	// covers all that are not flooding.
	FloodWait time.Duration
	Waits     [2]WorstWait
}

// SlotUser is a tenant with the slots that it used.
type SlotUser struct {
	Tenant cell.TenantID
	Slots  float64
}

// WorstWait is a wait with its SLO target. The zero value means that no job waited.
type WorstWait struct{ Wait, Target time.Duration }

// Worse reports whether w is late and other is not, or else whether it is longer.
func (w WorstWait) Worse(other WorstWait) bool {
	if late := w.Wait > w.Target; late != (other.Wait > other.Target) {
		return late
	}
	return w.Wait > other.Wait
}

func (w *WorstWait) keep(other WorstWait) {
	if other.Worse(*w) {
		*w = other
	}
}

func indexOfUser(users []SlotUser, tenant cell.TenantID) int {
	return slices.IndexFunc(users, func(u SlotUser) bool { return u.Tenant == tenant })
}

// withUser adds slots to a tenant's entry, in place, and keeps the usersMax largest entries.
func withUser(users []SlotUser, tenant cell.TenantID, slots float64) []SlotUser {
	i := indexOfUser(users, tenant)
	switch {
	case i >= 0:
		users[i].Slots += slots
	case len(users) < usersMax:
		users = append(users, SlotUser{tenant, slots})
	case slots > users[usersMax-1].Slots:
		users[usersMax-1] = SlotUser{tenant, slots}
	default:
		return users
	}

	slices.SortStableFunc(users, func(a, b SlotUser) int { return cmp.Compare(b.Slots, a.Slots) })
	return users
}

// extend adds a round's figures, which held for the given time, to the averages.
func (u *SlotUse) extend(round *SlotUse, length time.Duration) {
	u.Covered += length
	weight := float64(length) / float64(u.Covered)
	u.Slots += weight * (round.Slots - u.Slots)
	u.Connected += weight * (round.Connected - u.Connected)
	u.Used += weight * (round.Used - u.Used)
	u.Held += weight * (round.Held - u.Held)
	u.FloodWait = max(u.FloodWait, round.FloodWait)

	for i, w := range round.Waits {
		u.Waits[i].keep(w)
	}

	u.Users = slices.Clone(u.Users)
	for i := range u.Users {
		u.Users[i].Slots *= 1 - weight
	}

	for i, user := range round.Users {
		// One round adds little to a long step, so a new flood would never outweigh the smallest
		// entry. The round's largest user therefore always gets one.
		if i == 0 && len(u.Users) == usersMax && indexOfUser(u.Users, user.Tenant) < 0 {
			u.Users = u.Users[:usersMax-1]
		}
		u.Users = withUser(u.Users, user.Tenant, weight*user.Slots)
	}
}

// timelines holds the latest steps of each of the timelineWindows, oldest first.
type timelines [4][]SlotUse

// add spreads a round over the steps between two times.
func (t *timelines) add(from, to cell.Instant, round *SlotUse) {
	for i, window := range timelineWindows() {
		steps, length := t[i], cell.Instant(window/TimelineSteps)
		for at := max(from, to.Add(-window)); at < to; {
			start := at - at%length
			if len(steps) == 0 || steps[len(steps)-1].Start != start {
				steps = append(steps, SlotUse{Start: start})
			}
			end := min(to, start+length)
			steps[len(steps)-1].extend(round, end.Sub(at))
			at = end
		}
		t[i] = slices.Delete(steps, 0, max(0, len(steps)-TimelineSteps))
	}
}

func (t *timelines) forget(id cell.TenantID) {
	for _, steps := range t {
		for i := range steps {
			if at := indexOfUser(steps[i].Users, id); at >= 0 {
				steps[i].Users = slices.Delete(slices.Clone(steps[i].Users), at, at+1)
			}
		}
	}
}

// Timeline returns the slot use of a window, oldest first, in the shortest steps that cover the
// part of it for which there is data.
func (c *Cell) Timeline(window time.Duration) (step time.Duration, steps []SlotUse) {
	windows := timelineWindows()
	i, _ := slices.BinarySearch(windows[:len(windows)-1], min(window, c.now.Sub(c.summary.Since)))
	return windows[i] / TimelineSteps, slices.Clone(c.timelines[i])
}

// SetHeld tells the round how many slots the scheduler holds back from backlogs.
func (r *Round) SetHeld(slots int64) { r.seen.use.Held = float64(slots) }

// observeUse updates a lane's status, and adds its slots and its longest wait to the round.
func (r *Round) observeUse(a *activity, data *laneData, p *Party, bySLO Status) {
	use, before := &r.seen.use, a.status
	a.status = a.nextStatus(data, bySLO)
	if a.status == Flooding {
		flood := *p
		flood.Ready += data.sidelined
		keepTop(&r.seen.floods, &flood, float64(flood.Ready))
	}

	if data.slots > 0 {
		use.Used += data.slots
		use.Users = withUser(use.Users, p.Lane.Tenant, data.slots)
	}

	waited := max(data.longest, duration(a.longest))
	a.longest = 0
	status := a.status
	if status == OnTime { // the waits that just ended belong to the previous status
		status = before
	}

	switch status {
	case Flooding:
		use.FloodWait = max(use.FloodWait, waited)
	case Idle, OnTime, Affected:
		use.Waits[p.Lane.Class.Index()].keep(WorstWait{waited, a.objective.Within})
	case SelfDelayed:
		if r.c.situation.Census.MostAffected() {
			use.Waits[p.Lane.Class.Index()].keep(WorstWait{waited, a.objective.Within})
		}
	}
}

// recordUse adds the round to the timelines. It must run before the summary takes the round's time.
func (r *Round) recordUse() {
	c, use := r.c, &r.seen.use
	use.Slots = float64(r.cell.Slots - r.cell.IdleElsewhere)
	use.Connected = float64(r.cell.Slots + r.cell.Away)
	backlog := float64(r.classes[0].gauges.Ready + r.classes[1].gauges.Ready)
	use.Held = max(0, min(use.Held, use.Slots-use.Used, backlog))
	// A tenant may have been deleted during the round.
	use.Users = slices.DeleteFunc(use.Users, func(u SlotUser) bool { return c.byID[u.Tenant] == nil })
	c.timelines.add(c.summary.Sampled, r.began, use)
}
