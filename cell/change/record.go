package change

import (
	"math"
	"time"
)

const (
	// The present covers about nowSpan. If fewer than attemptsKept attempts end in that time, it covers
	// that many, for about rareSpan.
	nowSpan, rareSpan, attemptsKept = 15 * time.Second, 5 * time.Minute, 5
	// usualSpan is the time constant of the usual figures.
	usualSpan = 15 * time.Minute

	// A change becomes usual after holdMax. If it shows no trouble and the usual figures rest on less
	// than settledAfter or settledJobs, it does after learnTime, which is also how they begin.
	holdMax, learnTime        = 3 * time.Hour, 20 * time.Second
	settledAfter, settledJobs = 30 * time.Second, 20

	// A figure has changed if it differs by factorMin, and by more than chance explains.
	factorMin = 1.5
	// Smaller differences in run time, in seconds, and in the failed fraction do not matter.
	runMin, failedMin = 0.05, 0.05
	// backlogMin is the number of waiting jobs that is no chance, and missedMin that of missing ones.
	backlogMin, missedMin = 5, 8
	// Without a usual run time, jobs stand out once they have not finished for unfinishedMin seconds.
	unfinishedMin = 10
	// Jobs that have run for longRun are no passing spike.
	longRun = 2 * time.Second
)

// Sample is a subject's state at the end of a round.
type Sample struct {
	Slots, Waiting float64
	// RunningFor is the typical time so far of its running jobs.
	RunningFor time.Duration
	// Probation is set for a tenant whose jobs are suspected of killing workers.
	Probation bool
}

// counts sums some events.
type counts struct{ arrivals, ended, failed, seconds float32 }

// Record follows the figures of one subject. The zero value has an unknown past. It takes 64 bytes,
// because every active tenant has one.
type Record struct {
	// recent, span and slots are sums with exponential decay.
	recent      counts
	span, slots float32 // seconds and slot-seconds
	waiting     float32
	silence     float32 // seconds since the last arrival

	usual    Figures
	learned  float32 // the seconds behind usual, or 0 if it is not known
	adoption float32 // how close a change is to becoming usual, from 0 to 1

	runningFor uint16 // seconds
	changed    Set
	appeared   bool // it had no jobs before, so that its usual figures are zero
}

func (r *Record) arrive(jobs int64) {
	r.recent.arrivals += float32(jobs)
	r.silence = 0
}

func (r *Record) end(ran time.Duration, failed bool) {
	r.recent.ended++
	r.recent.seconds += float32(ran.Seconds())
	if failed {
		r.recent.failed++
	}
}

// recall takes the run time of an earlier job as usual, until there is a better estimate.
func (r *Record) recall(ran time.Duration) {
	const step = 0.2

	switch seconds := float32(ran.Seconds()); {
	case r.learned > 0:
	case r.usual[Run] == 0:
		r.usual[Run] = seconds
	default:
		r.usual[Run] += step * (seconds - r.usual[Run])
	}
}

// interval is the time between two rounds, with its factors of decay.
type interval struct{ seconds, keep, keepRare float32 }

func intervalOf(d time.Duration) interval {
	const keepMin = 1e-3 // a long pause must leave something of its own events

	keep := func(span time.Duration) float32 {
		return float32(max(keepMin, math.Exp(-d.Seconds()/span.Seconds())))
	}
	return interval{seconds: float32(d.Seconds()), keep: keep(nowSpan), keepRare: keep(rareSpan)}
}

// observe ends a round. suspect is set if the subject may be causing trouble that its own figures do
// not show.
func (r *Record) observe(i interval, s Sample, suspect bool) Comparison {
	r.update(i, s)

	now := r.present()
	r.changed = r.differences(&now)
	r.learn(i.seconds, &now, suspect || r.troubled(&now))
	return r.Compare()
}

// update adds a round. Its events have been counted already, and fade with the earlier ones.
func (r *Record) update(i interval, s Sample) {
	r.span = (r.span + i.seconds) * i.keep
	r.slots = (r.slots + float32(s.Slots)*i.seconds) * i.keep
	r.waiting = float32(s.Waiting)
	r.runningFor = uint16(min(s.RunningFor/time.Second, math.MaxUint16)) //nolint:gosec // limited
	r.silence += i.seconds

	keep := max(i.keep, min(i.keepRare, attemptsKept/max(1, r.recent.ended)))
	r.recent.arrivals *= i.keep
	r.recent.ended *= keep
	r.recent.failed *= keep
	r.recent.seconds *= keep
}

// finishedRun returns the mean run time of the recent attempts in seconds, or Unknown.
func (r *Record) finishedRun() float32 {
	const faded = 0.1
	if r.recent.ended < faded {
		return Unknown
	}
	return r.recent.seconds / r.recent.ended
}

func (r *Record) present() Figures {
	now := Figures{Unknown, Unknown, Unknown, Unknown, Unknown}
	if r.span == 0 {
		return now
	}

	now[Slots] = r.slots / r.span
	now[Arrivals] = r.recent.arrivals / r.span
	now[Waiting] = r.waiting

	// Jobs that hang never end, so the running ones count too.
	now[Run] = r.finishedRun()
	if now[Run] != Unknown {
		now[Failed] = r.recent.failed / r.recent.ended
	}
	if soFar := float32(r.runningFor); soFar > max(0, now[Run]) {
		now[Run] = soFar
	}
	return now
}

func (r *Record) past() Figures {
	usual := r.usual
	if r.learned == 0 && !r.appeared {
		usual[Slots], usual[Arrivals], usual[Waiting] = Unknown, Unknown, Unknown
	}
	if usual[Run] == 0 {
		usual[Run] = Unknown
	}
	if usual[Run] == Unknown || r.learned == 0 {
		usual[Failed] = Unknown
	}
	return usual
}

// Compare returns the figures as of the last round.
func (r *Record) Compare() Comparison {
	return Comparison{
		Now: r.present(), Usual: r.past(), Changed: r.changed,
		New: r.appeared && r.learned == 0 && r.changed != 0,
	}
}

// Active reports whether the subject has had arrivals lately, or differs from its past.
func (r *Record) Active() bool { return r.changed != 0 || r.silence < float32(rareSpan.Seconds()) }

func sqrt(x float32) float32 { return float32(math.Sqrt(float64(x))) }

// apart reports whether two counts differ by factorMin, and their square roots by a distance. The
// root of a random count varies by the same amount whatever its size.
func apart(a, b, distance float32) bool {
	low, high := min(a, b), max(a, b)
	return high >= factorMin*low && sqrt(high+1)-sqrt(low+1) >= distance
}

func (r *Record) differences(now *Figures) (changed Set) {
	usual := r.past()
	if usual[Arrivals] != Unknown {
		vanished := r.silence*usual[Arrivals] >= missedMin && now[Arrivals]*factorMin < usual[Arrivals]
		changed.addIf(Arrivals, vanished || apart(r.recent.arrivals, usual[Arrivals]*r.span, 1.5))
		changed.addIf(Slots, apart(4*now[Slots], 4*usual[Slots], 1.2)) // an average varies less
	}

	// The mean of a few jobs varies widely.
	if usual[Run] != Unknown && now[Run] != Unknown {
		factor := 1.3 + 3/sqrt(max(1, r.recent.ended+now[Slots]))
		longer := now[Run] > factor*usual[Run]+runMin
		shorter := usual[Run] > 2*factor*now[Run]+runMin
		changed.addIf(Run, longer || shorter)
	}
	changed.addIf(Run, usual[Run] == Unknown && r.overruns() && r.runningFor >= unfinishedMin)

	failed := max(0, usual[Failed])
	changed.addIf(Failed, now[Failed] > failed+failedMin &&
		apart(r.recent.failed, failed*r.recent.ended, 1))
	changed.addIf(Waiting, now[Waiting] >= 2*max(0, usual[Waiting])+r.backlogMin(now))
	return changed
}

// backlogMin returns the number of waiting jobs that a busy subject may have at any moment.
func (r *Record) backlogMin(now *Figures) float32 { return max(backlogMin, now[Arrivals]) }

// overruns reports whether the running jobs take far longer than those that have ended, if any.
func (r *Record) overruns() bool {
	soFar := float32(r.runningFor)
	return soFar >= float32(longRun.Seconds()) && soFar > 2*r.finishedRun()
}

// troubled reports whether the present looks like an incident, whatever the past was.
func (r *Record) troubled(now *Figures) bool {
	const failing = 0.25
	return r.overruns() || now[Failed] >= failing || now[Waiting] >= r.backlogMin(now)
}

// learn moves the usual figures toward the present ones, unless those have changed.
func (r *Record) learn(seconds float32, now *Figures, troubled bool) {
	settled := r.learned >= float32(settledAfter.Seconds()) &&
		r.usual[Arrivals]*r.learned >= settledJobs
	progress := seconds / float32(learnTime.Seconds())
	if settled || troubled {
		progress = seconds / float32(holdMax.Seconds())
	}

	if r.learned > 0 && r.changed == 0 {
		r.adoption = max(0, r.adoption-progress)
		r.learned = min(r.learned+seconds, float32(usualSpan.Seconds()))
		r.follow(now, min(1, seconds/r.learned))
		return
	}

	r.adoption += progress
	if r.adoption >= 1 {
		r.adoption, r.changed = 0, 0
		r.learned = float32(learnTime.Seconds())
		r.follow(now, 1)
	}
}

func (r *Record) follow(now *Figures, step float32) {
	for _, f := range [...]Figure{Slots, Arrivals, Waiting} {
		r.usual[f] += step * (now[f] - r.usual[f])
	}

	// A run time is not known until a job has ended.
	if now[Failed] == Unknown {
		return
	}
	if r.usual[Run] == 0 {
		step = 1
	}
	r.usual[Run] += step * (max(now[Run], 1e-6) - r.usual[Run])
	r.usual[Failed] += step * (now[Failed] - r.usual[Failed])
}
