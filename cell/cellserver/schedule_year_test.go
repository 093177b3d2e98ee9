package cellserver_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
)

// yearEnv sets the number of schedules in the simulated year.
const yearEnv = "FAIRLEAD_YEAR_SCHEDULES"

// yearKind is a calendar with its fire times in 2027, which are computed without package schedule.
type yearKind struct {
	cron, zone string
	times      []string
}

func yearKinds(begin, end time.Time) []yearKind {
	// at lists a local time of day, on the days that pass. Both zones change their clocks on
	// Sundays, at 02:00 in spring; Berlin repeats 02:30 in autumn, and New York 01:30.
	at := func(cron, zone string, hour, minute int, pass func(time.Time) bool) yearKind {
		k, location := yearKind{cron: cron, zone: zone}, timezone.Find(zone)
		for day := begin.Add(-24 * time.Hour); !day.After(end); day = day.Add(24 * time.Hour) {
			t := time.Date(day.Year(), day.Month(), day.Day(), hour, minute, 0, 0, location)
			if t.Hour() != hour {
				t = time.Date(day.Year(), day.Month(), day.Day(), 3, 0, 0, 0, location)
			} else if earlier := t.Add(-time.Hour); earlier.Hour() == hour {
				t = earlier
			}
			if pass(day) && t.After(begin) && t.Before(end) {
				k.times = append(k.times, t.UTC().Format(time.RFC3339))
			}
		}
		return k
	}
	sunday := func(t time.Time) bool { return t.Weekday() == time.Sunday }
	every := yearKind{cron: "@every 10d"}
	for t := begin.Add(240 * time.Hour); t.Before(end); t = t.Add(240 * time.Hour) {
		every.times = append(every.times, t.Format(time.RFC3339))
	}
	return []yearKind{
		at("30 2 * * *", "Europe/Berlin", 2, 30, func(time.Time) bool { return true }),
		at("30 2 * * sun", "Europe/Berlin", 2, 30, sunday),
		at("30 1 * * sun", "America/New_York", 1, 30, sunday),
		at("30 2 * * sun", "America/New_York", 2, 30, sunday),
		at("@monthly", "Asia/Kathmandu", 0, 0, func(t time.Time) bool { return t.Day() == 1 }),
		at("0 0 L * *", "UTC", 0, 0, func(t time.Time) bool {
			return t.AddDate(0, 0, 1).Day() == 1
		}),
		every,
	}
}

// year is two real cells whose clock leaps through a year, and the jobs that their logs accepted.
type year struct {
	*pair
	skew   atomic.Int64
	kinds  []yearKind
	random *rand.Rand
	own    [2]*fakeLog // logs of restarted cells, to be closed
	faults map[string]int

	mu   sync.Mutex
	jobs []int // by schedule
}

func (y *year) now() time.Time { return time.Now().Add(time.Duration(y.skew.Load())) }

// watch returns Apply, and holds each job that it accepts against its schedule's next fire time.
func (y *year) watch(s *cellnode.Node) func(uint64, []byte) any {
	return func(index uint64, data []byte) any {
		entry, err := engine.DecodeEntry(data)
		s.Apply(index, data)
		if err != nil {
			panic(err)
		}
		y.mu.Lock()
		defer y.mu.Unlock()
		for _, f := range entry.Facts {
			if f, ok := f.(*engine.SubmitFact); ok && stateOf(s).Job(f.ID) != nil {
				y.accepted(cellserver.LabelsTo(f.Spec.Content.Parts().Labels))
			}
		}
		return nil
	}
}

func (y *year) accepted(labels map[string]string) {
	i, _ := strconv.Atoi(labels[schedule.LabelSchedule])
	k, fire := y.kinds[i%len(y.kinds)], labels[schedule.LabelFireTime]
	if n := y.jobs[i]; !y.t.Failed() && (n >= len(k.times) || k.times[n] != fire) {
		y.t.Errorf("schedule %d (%s in %s): job %d is for %s", i, k.cron, k.zone, n, fire)
	}
	y.jobs[i]++
}

// crash replaces a cell with one that has only the applied entries.
func (y *year) crash(i int) {
	old := y.cells[i]
	old.Close()
	var saved bytes.Buffer
	snapshot, err := old.Snapshot()
	if err == nil {
		_, err = snapshot.WriteTo(&saved)
		snapshot.Release()
	}
	s, bad := cellnode.New(old.config())
	if err != nil || bad != nil {
		y.t.Fatal(err, bad)
	}
	if err := s.Restore(&saved); err != nil {
		y.t.Fatal(err)
	}
	if y.own[i] != nil {
		y.own[i].close()
	}
	y.own[i] = newFakeLog(y.watch(s))
	y.own[i].index = stateOf(s).Index()
	y.cells[i] = &testCell{Node: s, t: y.t, log: y.own[i], acme: old.acme}
	if err := s.Lead(y.own[i]); err != nil {
		y.t.Fatal(err)
	}
}

// skipAhead advances the clock by hours, and returns while the due schedules are still firing.
func (y *year) skipAhead(d time.Duration) {
	y.skew.Add(int64(d))
	for _, w := range y.cells {
		w.ScheduleService.Wake()
	}
	time.Sleep(time.Duration(y.random.Int64N(int64(3 * time.Millisecond))))
}

// settle waits until nothing is due.
func (y *year) settle() {
	for _, w := range y.cells {
		for due := true; due; {
			time.Sleep(10 * time.Millisecond)
			now := w.Now().Add(-w.Ahead())
			next := replica.Query(w.Replica, func(v replica.View) cell.Instant {
				return v.State.NextDue(engine.ObjectSchedule)
			})
			due = next != 0 && next <= now
		}
		w.log.mu.Lock()
		w.log.entries, w.log.outcomes = nil, nil
		w.log.mu.Unlock()
	}
}

func (y *year) step() {
	d := time.Duration(y.random.Int64N(int64(36 * time.Hour)))
	class := pb.Class(1 + y.random.IntN(2))
	w, fault := y.owner(class), "none"
	switch y.random.IntN(16) {
	case 0, 1:
		fault = "crash"
		w.log.next(entryOutcome{err: errUnclear})
		y.skipAhead(d)
		y.crash(y.home[at(class)])
	case 2, 3:
		fault = "failover"
		w.log.next(entryOutcome{dropped: y.random.IntN(2) == 0, err: errUnclear})
		y.skipAhead(d)
		w.Follow()
		if w.Lead(w.log) != nil {
			y.t.Fatal("the replica did not become the leader again")
		}
	case 4:
		fault = "move"
		y.move = &pb.Move{Migration: fmt.Sprint("m", y.faults[fault]), Attempt: 1}
		y.epoch[at(class)]++
		y.stage(class)
		y.copy(class, 0)
		y.skipAhead(d)
		y.switchOver(class)
		y.leave(class)
	case 5:
		fault = "clock set back"
		y.skipAhead(d)
		y.skipAhead(-d / 2)
	default:
		y.skipAhead(d)
	}
	y.faults[fault]++
	y.settle()
}

func TestAYearOfSchedules(t *testing.T) {
	schedules := testenv.Size(14, 42)
	if text := os.Getenv(yearEnv); text != "" {
		var err error
		if schedules, err = strconv.Atoi(text); err != nil {
			t.Fatalf("%s: %v", yearEnv, err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		begin := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
		end := begin.AddDate(1, 0, 0)
		y := &year{
			kinds: yearKinds(begin, end), jobs: make([]int, schedules), faults: map[string]int{},
			random: rand.New(rand.NewPCG(1, 2)),
		}
		y.skew.Store(int64(time.Until(begin)))
		y.pair = openPair(t, func(c *cellserver.Config) {
			c.Wall, c.Schedules.SchedulesMax = y.now, int64(schedules)
			c.Schedules.FireRate = int64(100 * schedules)
		})
		defer y.close()
		synctest.Wait()
		for _, w := range y.cells {
			w.log.apply = y.watch(w.Node)
		}
		for i := range schedules {
			k := y.kinds[i%len(y.kinds)]
			y.cells[0].newSchedule(y.cells[0].acme, strconv.Itoa(i), &pb.ScheduleSpec{
				Cron: k.cron, TimeZone: k.zone, EndTime: timestamppb.New(end),
				Overlap: pb.Overlap_OVERLAP_ALLOW, CatchUp: pb.CatchUp_CATCH_UP_ALL,
				CatchUpWindow: durationpb.New(7 * 24 * time.Hour),
				Spread:        durationpb.New(time.Duration(i%3) * 10 * time.Minute),
				Job: &pb.JobSpec{
					Operation: "op", Class: pb.Class(1 + i%2),
					DeadlineAfter: durationpb.New(time.Second),
					Retention:     durationpb.New(time.Second),
				},
			})
		}
		for y.now().Before(end.Add(48*time.Hour)) && !t.Failed() {
			y.step()
		}
		total := 0
		for i, n := range y.jobs {
			if k := y.kinds[i%len(y.kinds)]; n != len(k.times) {
				t.Fatalf("schedule %d (%s in %s): %d jobs, want %d",
					i, k.cron, k.zone, n, len(k.times))
			}
			total += n
		}
		t.Logf("%d schedules, %d jobs; %v", schedules, total, y.faults)
	})
}

func (y *year) close() {
	for i, log := range y.own {
		y.cells[i].Close()
		if log != nil {
			log.close()
		}
	}
}
