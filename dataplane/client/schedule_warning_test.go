package client

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// warningSchedules is a ScheduleService that warns of every schedule.
type warningSchedules struct {
	fairleadv1connect.UnimplementedScheduleServiceHandler
}

func scheduleWithWarning(id string) *pb.Schedule {
	return &pb.Schedule{Id: id, Status: &pb.ScheduleStatus{Warning: "it repeats every hour"}}
}

func (warningSchedules) CreateSchedule(
	_ context.Context, req *pb.CreateScheduleRequest,
) (*pb.CreateScheduleResponse, error) {
	return &pb.CreateScheduleResponse{Schedule: scheduleWithWarning(req.GetId())}, nil
}

func (warningSchedules) UpdateSchedule(
	_ context.Context, req *pb.UpdateScheduleRequest,
) (*pb.UpdateScheduleResponse, error) {
	return &pb.UpdateScheduleResponse{Schedule: scheduleWithWarning(req.GetId())}, nil
}

func TestScheduleWarningIsLogged(t *testing.T) {
	addr := serve(t, &fakeServer{}, func(http.Handler) http.Handler {
		_, handler := fairleadv1connect.NewScheduleServiceHandler(warningSchedules{})
		return handler
	})

	var logged strings.Builder
	for _, log := range []*slog.Logger{nil, slog.New(slog.NewTextHandler(&logged, nil))} {
		c, err := New(Config{Addr: addr, Log: log})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)

		s := Schedule{ID: "sync", Cron: "*/90 * * * *", Job: Job{Operation: "sync"}}
		for _, set := range []func(context.Context, Schedule) (*pb.Schedule, error){
			c.CreateSchedule, c.DeclareSchedule, c.UpdateSchedule,
		} {
			if _, err := set(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
	}

	if n := strings.Count(logged.String(), "every hour"); n != 3 {
		t.Errorf("got %d warnings, want one for each call:\n%s", n, logged.String())
	}
}
