package worker

import (
	"testing"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestFireTime(t *testing.T) {
	fired := time.Date(2030, 1, 31, 8, 0, 0, 0, time.UTC)
	for label, want := range map[string]time.Time{
		"2030-01-31T08:00:00Z": fired, "2030-01-31T09:00:00+01:00": fired, "": {}, "tomorrow": {},
	} {
		task := taskOf(&pb.JobLease{Labels: map[string]string{"fairlead.fire-time": label}})
		if !task.FireTime.Equal(want) {
			t.Errorf("the label %q gives %v, want %v", label, task.FireTime, want)
		}
	}
}
