package cellserver_test

import (
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// backlogs are the ways in which a job waits. Each function adds one batch of jobs.
var backlogs = []struct {
	name string
	add  func(*handlerCell)
	most uint64 // bytes of live heap
}{
	{"unkeyed", func(d *handlerCell) { d.submit(false) }, 480},
	{"waiting", func(d *handlerCell) { d.submit(true) }, 540},
	{
		"delayed",
		func(d *handlerCell) {
			d.submit(true, func(j *pb.JobSpec) { j.Delay = durationpb.New(time.Hour) })
		},
		580,
	},
	{"retrying", func(d *handlerCell) {
		year := durationpb.New(365 * 24 * time.Hour)
		d.submit(true, func(j *pb.JobSpec) {
			j.Retry = &pb.RetryPolicy{DelayMin: year, DelayMax: year}
		})
		d.endAttempts(func(l *pb.JobLease) *pb.Outcome {
			return failed(l, &pb.Failure{Error: "dial tcp 10.0.3.7:5432: connection refused"})
		})
	}, 700},
	{"parked", func(d *handlerCell) {
		d.submit(true)
		d.endAttempts(func(l *pb.JobLease) *pb.Outcome {
			return waiting(l, &pb.Wait{Name: "approval", Timeout: durationpb.New(time.Hour)})
		})
	}, 700},
}

// endAttempts leases a batch of jobs and reports an outcome for each.
func (d *handlerCell) endAttempts(outcome func(*pb.JobLease) *pb.Outcome) {
	ctx := as(d.t.Context(), platformWorker())
	poll := &pb.LeaseRequest{
		Session: "JBSWY3DPEHPK3PXPJBSWY3DPEH", Worker: "worker-7f9c4-x2k8q-1",
		Operations: []string{"report.render"}, Slots: 100,
	}
	for stateOf(d.s).Count(engine.Ready) > 0 {
		var got pb.LeaseResponse
		d.call(ctx, rpc.WorkerServiceLeaseProcedure, poll, &got)
		report := &pb.ReportRequest{Session: poll.GetSession()}
		for _, l := range got.GetLeases() {
			report.Outcomes = append(report.Outcomes, outcome(l))
		}
		d.call(ctx, rpc.WorkerServiceReportProcedure, report, &pb.ReportResponse{})
	}
}

// heap returns the live heap, and the part of it that the garbage collector scans.
func heap() (live, scanned uint64) {
	runtime.GC()
	runtime.GC() // pools are emptied by the second
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64(), samples[1].Value.Uint64()
}

// memoryPerJob measures state, scheduler and indexes together.
func memoryPerJob(tb testing.TB, jobs uint64, add func(*handlerCell)) (live, scanned uint64) {
	d := newHandlerCell(tb)
	add(d)
	liveBefore, scannedBefore := heap()
	for range jobs / costBatch {
		add(d)
	}
	live, scanned = heap()
	if n, _ := stateOf(d.s).Live(); n != int64(jobs)+costBatch {
		tb.Fatalf("%d jobs wait, want %d", n, jobs+costBatch)
	}
	return (live - liveBefore) / jobs, (max(scanned, scannedBefore) - scannedBefore) / jobs
}

func TestMemoryOfBacklogs(t *testing.T) {
	testenv.NeedFull(t, "it submits 20,000 jobs of each kind")
	for _, c := range backlogs {
		t.Run(c.name, func(t *testing.T) {
			each, _ := memoryPerJob(t, 20_000, c.add)
			t.Logf("%d bytes", each)
			if each > c.most {
				t.Errorf("a job may take %d", c.most)
			}
		})
	}
}

// BenchmarkMemory measures a million jobs of 200 bytes with idempotency keys. An agent at rest
// allows garbage of a third of the scanned heap, which with-garbage includes.
func BenchmarkMemory(b *testing.B) {
	for _, c := range backlogs[1:] {
		b.Run(c.name, func(b *testing.B) {
			// Hiding the type keeps each call from stopping the timer, which is slow.
			live, scanned := memoryPerJob(struct{ testing.TB }{b}, 1_000_000, c.add)
			b.ReportMetric(float64(live), "live-B/job")
			b.ReportMetric(float64(live+scanned/3), "with-garbage-B/job")
			b.ReportMetric(0, "ns/op")
		})
	}
}
