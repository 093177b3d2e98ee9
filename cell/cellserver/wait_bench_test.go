//go:build unix

package cellserver_test

import (
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/leader"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func processCPU(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// addDelayedChild submits a child that does not run during the benchmark.
func (d *handlerCell) addDelayedChild(batch string) (id string) {
	ctx := as(d.t.Context(), application("acme"))
	if batch != "" {
		if _, err := d.s.Batches().CreateBatch(ctx, &pb.CreateBatchRequest{BatchId: batch}); err != nil {
			d.t.Fatal(err)
		}
	}

	resp, err := d.s.Jobs().Submit(ctx, &pb.SubmitRequest{Job: &pb.JobSpec{
		Operation: "child", BatchId: batch, Delay: durationpb.New(time.Hour),
	}})
	if err != nil {
		d.t.Fatal(err)
	}
	return resp.GetJobId()
}

// BenchmarkWaitingJobs compares jobs whose handlers wait with delayed jobs: the memory of each,
// including its one child, and the CPU time of the idle cell. Run it with -benchtime 1x.
func BenchmarkWaitingJobs(b *testing.B) {
	const idle = time.Minute // the cell inspects every job once in this time
	for _, c := range []struct {
		name string
		jobs uint64
		wait func(*handlerCell, *pb.JobLease) *pb.Wait
	}{
		{"delayed", 100_000, nil},
		{"wake-up", 100_000, func(*handlerCell, *pb.JobLease) *pb.Wait {
			return &pb.Wait{Name: "approval", Timeout: durationpb.New(time.Hour)}
		}},
		{"job", 100_000, func(d *handlerCell, _ *pb.JobLease) *pb.Wait {
			return &pb.Wait{Name: "pages", JobIds: []string{d.addDelayedChild("")}}
		}},
		{"children", leader.BatchesMaxDefault, func(d *handlerCell, l *pb.JobLease) *pb.Wait {
			d.addDelayedChild(childrenOf(l, "pages"))
			return &pb.Wait{Name: "pages", BatchIds: []string{childrenOf(l, "pages")}}
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			d := newHandlerCell(struct{ testing.TB }{b})
			before, _ := heap()
			for range c.jobs / costBatch {
				if c.wait == nil {
					d.submit(true, func(j *pb.JobSpec) { j.Delay = durationpb.New(time.Hour) })
					continue
				}
				d.submit(true)
				d.endAttempts(func(l *pb.JobLease) *pb.Outcome { return waiting(l, c.wait(d, l)) })
			}
			after, _ := heap()

			debug.FreeOSMemory() // or the runtime would do that in the background
			began := processCPU(b)
			<-time.After(idle)
			b.ReportMetric(float64((processCPU(b)-began).Microseconds())/idle.Seconds(), "CPU-µs/s")
			b.ReportMetric(float64((after-before)/c.jobs), "live-B/job")
			b.ReportMetric(0, "ns/op")
		})
	}
}
