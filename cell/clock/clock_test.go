package clock

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

const start = cell.Instant(1_800_000_000_000_000_000)

func read(seconds int, off time.Duration) Reading {
	steady := time.Duration(seconds) * time.Second
	return Reading{Wall: start.Add(steady + off), Steady: steady}
}

// After a clock that was an hour ahead is corrected, the log's time runs slower until the clock
// catches up. Absolute times from users still follow the wall clock.
func TestClockAheadIsCaughtUpWith(t *testing.T) {
	var c Clock
	c.Now(read(0, time.Hour))
	appointment := start.Add(2 * time.Hour)
	c.Now(read(1, 0))
	if ahead := c.Ahead(); ahead < time.Hour-time.Second || ahead > time.Hour {
		t.Fatalf("after the clock was set back by an hour the time is %v ahead", ahead)
	}
	comes := c.Of(appointment)
	last := c.Now(read(1, 0))
	for s := 2; s <= 11*3600; s++ {
		now := c.Now(read(s, 0))
		if step := now.Sub(last); step < 900*time.Millisecond || step > time.Second {
			t.Fatalf("second %d lasted %v", s, step)
		}
		if s == 2*3600 && now.Sub(comes).Abs() > time.Second {
			t.Fatalf("an absolute time is reached %v late", now.Sub(comes))
		}
		last = now
	}
	if c.Ahead() != 0 || last != read(11*3600, 0).Wall {
		t.Errorf("after eleven hours it is still %v ahead", c.Ahead())
	}
}

// A clock that is behind its log continues from the log's time.
func TestClockBehindTheLog(t *testing.T) {
	var c Clock
	c.Now(read(0, 0))
	c.Reach(start.Add(time.Minute))
	c.Reach(start) // time does not go backward
	if now := c.Now(read(10, 0)); now != start.Add(69*time.Second) || c.Ahead() != 59*time.Second {
		t.Errorf("ten seconds later it is %v after the start, %v ahead", now.Sub(start), c.Ahead())
	}
}

// A clock that is set ahead is followed, as after a laptop was suspended, unless it is doubted.
func TestClockSetAhead(t *testing.T) {
	for _, doubted := range []bool{false, true} {
		var c Clock
		c.Now(read(0, 0))
		r := read(1, time.Hour)
		r.Doubted = doubted
		want := r.Wall
		if doubted {
			want = start.Add(time.Second)
		}
		if now := c.Now(r); now != want {
			t.Errorf("doubted %v: it is %v after the start", doubted, now.Sub(start))
		}
	}
}

func TestJudge(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		voters int
		others []time.Duration
		want   Status
		off    time.Duration
	}{
		"alone":                        {1, nil, Right, 0},
		"three that agree":             {3, []time.Duration{s, -s}, Right, 0},
		"this clock is the outlier":    {3, []time.Duration{-60 * s, -61 * s}, Wrong, 60 * s},
		"behind":                       {3, []time.Duration{60 * s, 61 * s}, Wrong, -61 * s},
		"another clock is the outlier": {3, []time.Duration{0, 60 * s}, Right, 0},
		"one away, one agrees":         {3, []time.Duration{s}, Right, 0},
		"one away, one disagrees":      {3, []time.Duration{60 * s}, Unknown, 0},
		"no replica responds":          {3, nil, Unknown, 0},
		"all differ":                   {3, []time.Duration{60 * s, -60 * s}, Unknown, 0},
		"two that disagree":            {2, []time.Duration{60 * s}, Unknown, 0},
		"as far as they may be":        {3, []time.Duration{-SkewMax, -60 * s}, Right, 0},
		"further than they may be": {
			3, []time.Duration{-SkewMax - 1, -SkewMax - 1}, Wrong, SkewMax + 1,
		},
		"two of five are outliers": {5, []time.Duration{60 * s, 0, s, 90 * s}, Right, 0},
		"in a minority of two": {
			5, []time.Duration{0, 60 * s, 61 * s, 62 * s}, Wrong, -61 * s,
		},
		"drifting apart on two sides": {3, []time.Duration{-4 * s, 4 * s}, Right, 0},
	} {
		if v, off := Judge(c.voters, c.others); v != c.want || off != c.off {
			t.Errorf("%s: %v by %v, want %v by %v", name, v, off, c.want, c.off)
		}
	}
}

// member is a replica with independent clocks.
type member struct {
	off    time.Duration // the wall clock's error
	drift  time.Duration // a second
	origin time.Duration // the start of the monotonic clock
	clock  Clock
	jury   Jury
}

func (m *member) read(at time.Duration) Reading {
	r := Reading{
		Wall:   start.Add(at + m.off + time.Duration(at.Seconds()*float64(m.drift))),
		Steady: m.origin + at,
	}
	r.Doubted = m.jury.Doubts(r)
	return r
}

// Replicas with wrong, stepping and drifting clocks lead in turn, while the others confirm their
// clock. The log's time always advances at 90% of real time or more, and is correct while most
// clocks are.
func TestLogOfManyClocks(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		count := rapid.SampledFrom([]int{1, 3, 5}).Draw(t, "replicas")
		honest := count/2 + 1 // a single member can only start with a wrong clock
		members := make([]member, count)
		wrong := rapid.Int64Range(-int64(48*time.Hour), int64(48*time.Hour))
		for i := range members {
			members[i].origin = time.Duration(rapid.IntRange(0, 1e6).Draw(t,
				"origin")) * time.Second
			members[i].drift = time.Duration(rapid.IntRange(-100, 100).Draw(t,
				"drift")) * time.Microsecond
			if i >= honest {
				members[i].off = time.Duration(wrong.Draw(t, "off"))
			}
		}
		var log cell.Instant
		leader := -1
		for second := range 600 {
			at := time.Duration(second) * time.Second
			if second%10 == 0 { // set one clock, then compare all
				if honest < count && rapid.IntRange(0, 3).Draw(t, "set") == 0 {
					i := rapid.IntRange(honest, count-1).Draw(t, "whose")
					members[i].off = time.Duration(wrong.Draw(t, "to"))
				}
				if leader >= 0 { // the leader seals an entry before the comparison
					log = max(log, members[leader].clock.Now(members[leader].read(at)))
				}
				compare(members, at)
			}
			if leader >= 0 && rapid.IntRange(0, 50).Draw(t, "dies") == 0 {
				leader = -1
			}
			if leader < 0 || isWrong(&members[leader]) {
				leader = elect(t, members)
				members[leader].clock.Now(members[leader].read(at))
				members[leader].clock.Reach(log)
			}
			m := &members[leader]
			now := m.clock.Now(m.read(at))
			if now < log {
				t.Fatalf("second %d: the time went back by %v", second, log.Sub(now))
			}
			if next := m.clock.Now(m.read(at + time.Second)); next.Sub(now) < 899*time.Millisecond {
				t.Fatalf("second %d lasted %v", second, next.Sub(now))
			}
			log = now
			if off := log.Sub(start.Add(at)); off.Abs() > SkewMax+time.Second {
				t.Fatalf("second %d: the log is off by %v while most clocks are right", second, off)
			}
		}
	})
}

func compare(members []member, at time.Duration) {
	for i := range members {
		r := members[i].read(at)
		var others []time.Duration
		for j := range members {
			if i != j {
				others = append(others, members[j].read(at).Wall.Sub(r.Wall))
			}
		}
		members[i].jury.Hear(r, len(members), others)
	}
}

func isWrong(m *member) bool {
	v, _ := m.jury.Status()
	return v == Wrong
}

func elect(t *rapid.T, members []member) int {
	var may []int
	for i := range members {
		if !isWrong(&members[i]) {
			may = append(may, i)
		}
	}
	if len(may) == 0 {
		t.Fatal("no replica may lead")
	}
	return rapid.SampledFrom(may).Draw(t, "leader")
}
