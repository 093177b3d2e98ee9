package scheduleservice

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/schedulespec"
)

func TestStoredScheduleWithAPathAsZoneStillFires(t *testing.T) {
	now := cell.InstantOf(time.Date(2026, time.July, 1, 0, 0, 0, 0, time.UTC))
	spec := &pb.ScheduleSpec{Cron: "0 3 * * *", TimeZone: "Europe/Berlin"}
	old := &storedSchedule{spec: spec, created: now}
	old.Rule, _ = schedulespec.Rule(spec, now)
	old.Begin(now)
	spec.TimeZone = "Europe//Berlin"
	if _, err := schedulespec.Rule(spec, now); err == nil {
		t.Error("a new schedule may use the path")
	}
	x := decodeSchedule(scheduleObject{data: old.change(now).Object.Data})
	if x.fault != nil {
		t.Fatal(x.fault)
	}
	if next := x.NextTimes(2); len(next) != 2 || next[1] != now.Add(25*time.Hour) {
		t.Errorf("wrong next fire times: %v", next)
	}
}

func FuzzStoredSchedule(f *testing.F) {
	now := cell.InstantOf(time.Unix(1_800_000_000, 0))
	seed := &storedSchedule{spec: cronSpec("@every 1h", 0), created: now}
	seed.Rule, _ = schedulespec.Rule(seed.spec, now)
	seed.Begin(now.Add(-time.Hour))
	seed.Start(schedule.Firing{Time: seed.Next, Kind: schedule.KindScheduled}, cell.JobID{1})
	f.Add(seed.change(now).Object.Data)
	f.Fuzz(func(t *testing.T, data []byte) {
		x := decodeSchedule(scheduleObject{data: data})
		x.message(timesShown)
		if x.fault != nil {
			return
		}
		if firing, fires := x.Step(now); fires {
			x.Start(firing, cell.JobID{2})
		}
		again := decodeSchedule(scheduleObject{data: x.change(now).Object.Data})
		if fmt.Sprint(again.State) != fmt.Sprint(x.State) {
			t.Errorf("stored %v, read %v", x.State, again.State)
		}
	})
}

func cronSpec(cron string, overlap pb.Overlap) *pb.ScheduleSpec {
	return &pb.ScheduleSpec{Cron: cron, Overlap: overlap, Job: &pb.JobSpec{Operation: "op"}}
}

func FuzzScheduleToken(f *testing.F) {
	f.Add("batch.nightly")
	f.Fuzz(func(t *testing.T, text string) {
		c, from, err := parseScheduleToken(text)
		if text != "" && err == nil && c.String()+"."+from != text {
			t.Errorf("%q is read as %v and %q", text, c, from)
		}
	})
}
