package cellserver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/sched"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func (w *testCell) scanReady(prefixes ...string) (*pb.ScanCellResponse, error) {
	return w.Scans().ScanCell(w.onCall(), &pb.ScanCellRequest{
		Kind: pb.ScanKind_SCAN_KIND_READY, OperationPrefixes: prefixes, Limit: 1,
	})
}

// wantReady checks a prefix's ready jobs, and their oldest wait to the second.
func (w *testCell) wantReady(prefix string, jobs int64, wait time.Duration) {
	w.t.Helper()
	resp, err := w.scanReady(prefix)
	if err != nil {
		w.t.Fatal(err)
	}

	got := resp.GetReadyCounts()[0]
	if got.GetJobs() != jobs || got.GetOldestWait().AsDuration().Round(time.Second) != wait {
		w.t.Errorf("got %v, want %d jobs that have waited up to %v", got, jobs, wait)
	}
}

func TestReadyJobsAreCountedByPrefix(t *testing.T) {
	for _, policy := range []sched.Policy{sched.PolicyFairlead, sched.PolicyFIFO} {
		synctest.Test(t, func(t *testing.T) {
			w := startCell(t, func(c *cellserver.Config) { c.Leader.Sched.Policy = policy })
			w.submit(w.acme, &pb.JobSpec{Operation: "mail.running"})
			w.leaseOne(w.worker, "s", "mail.running")
			w.submit(w.acme, &pb.JobSpec{Operation: "mail.send", Delay: durationpb.New(time.Hour)})
			w.submit(w.acme, &pb.JobSpec{Operation: "report"})
			time.Sleep(time.Second)
			w.submit(w.globex, &pb.JobSpec{Operation: "mail.digest", Class: pb.Class_CLASS_BATCH})
			time.Sleep(time.Second)
			w.submit(w.acme, &pb.JobSpec{Operation: "mail.send"})
			w.submit(w.globex, &pb.JobSpec{Operation: "mail.send"})
			time.Sleep(time.Second)

			resp, err := w.scanReady("mail.", "none", "mail.send", "report", "mail.")
			var got []string
			for _, c := range resp.GetReadyCounts() {
				wait := c.GetOldestWait().AsDuration().Round(time.Second)
				got = append(got, fmt.Sprint(c.GetOperationPrefix(), " ", c.GetJobs(), " ", wait))
			}

			want := []string{"mail. 3 2s", "none 0 0s", "mail.send 2 1s", "report 1 3s", "mail. 3 2s"}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%v: got %q and %v, want %q", policy, got, err, want)
			}
		})
	}
}

func TestHeldJobsCountAsReady(t *testing.T) {
	for name, hold := range map[string]func(*testCell){
		"paused": func(w *testCell) {
			w.storePolicy(paused(w.t, tenancy.Pause{Operation: "op"}))
			w.fillBacklog(w.acme, 2)
		},
		"in the overflow queue": func(w *testCell) {
			w.storePolicy(overflowing("acme"))
			w.submit(w.acme, &pb.JobSpec{Operation: "within.the.rate"})
			w.fillBacklog(w.acme, 2)
		},
		"behind a concurrency key": func(w *testCell) {
			for _, op := range []string{"holder", "op", "op"} {
				w.submit(w.acme, &pb.JobSpec{
					Operation: op, ConcurrencyKeys: []*pb.ConcurrencyKey{{Key: "k", Max: 1}},
				})
			}
			w.leaseOne(w.worker, "s", "holder")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startCell(t, nil)
				hold(w)
				time.Sleep(3 * time.Second)
				w.wantReady("op", 2, 3*time.Second)
			})
		})
	}
}

func TestOldestWaitStartsWhenAJobBecomesReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.submit(w.acme, &pb.JobSpec{Operation: "op", Delay: durationpb.New(time.Hour)})
		time.Sleep(time.Hour + 5*time.Second)
		w.wantReady("op", 1, 5*time.Second)

		// A worker that shuts down returns the job. Neither its delay nor its first wait counts.
		w.finish("s", released(w.leaseOne(w.worker, "s", "op"), &pb.Release{}))
		time.Sleep(2 * time.Second)
		w.wantReady("op", 1, 2*time.Second)
	})
}

func TestOldestWaitLooksBehindUrgentJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.fillBacklog(w.acme, 1)
		time.Sleep(time.Minute)
		for range 50 {
			w.submit(w.acme, &pb.JobSpec{Operation: "op", Priority: 1000})
		}
		w.wantReady("op", 51, time.Minute)
	})
}

// Returned jobs go to the front of the queue with a new wait, and must not hide the backlog's.
func TestOldestWaitSurvivesADeploy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, jobs = 600, 1000
		w := startCell(t, nil)
		w.fillBacklog(w.acme, jobs)
		time.Sleep(time.Hour)

		var running []*pb.JobLease
		for len(running) < slots {
			running = append(running, w.lease(w.worker, &pb.LeaseRequest{
				Session: "s", Operations: []string{"op"}, Slots: jobs, MaxJobs: 100,
			})...)
		}
		for _, l := range running {
			w.finish("s", released(l, &pb.Release{}))
		}
		w.wantReady("op", jobs, time.Hour)
	})
}

// Operations with few ready jobs must leave their part of the sample to the one with a backlog.
func TestOldestWaitSurvivesADeployBesideManyOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const operations, slots, jobs = 100, 60, 100
		w := startCell(t, nil)
		w.fillBacklog(w.acme, jobs)
		for i := range operations {
			w.submit(w.acme, &pb.JobSpec{Operation: fmt.Sprint("other-", i)})
		}
		time.Sleep(time.Hour)

		var running []*pb.JobLease
		for len(running) < slots {
			running = append(running, w.lease(w.worker, &pb.LeaseRequest{
				Session: "s", Operations: []string{"op"}, Slots: 1000, MaxJobs: 10,
			})...)
		}
		for _, l := range running {
			w.finish("s", released(l, &pb.Release{}))
		}
		w.wantReady("op", jobs, time.Hour)
	})
}

// A lane is examined in one hold of the cell's lock, so its operations must share a limit.
func TestOldestWaitExaminesFewJobsOfALane(t *testing.T) {
	const operations, keys, examinedMax = 100, 128, 5000
	c := newLargeCell(t)
	c.tenant("acme")
	c.backlog("acme", operations, keys, true)
	c.flush()
	c.lead()

	examined := 0
	c.s.View(func(v replica.View) {
		lane := v.State.Tenant("acme").Lane(cell.ClassBatch)
		for op := range lane.StatesByOperation {
			_, n := v.Leader.Query().ReadySince(lane, op, keys, c.now)
			examined += n
		}
	})
	if examined < operations || examined > examinedMax {
		t.Errorf("examined %d jobs, want %d to %d", examined, operations, examinedMax)
	}
}

// backlog adds jobs for each of the operations op-0, op-1 and so on. Keyed jobs of one operation
// have different concurrency keys.
func (c *largeCell) backlog(id cell.TenantID, operations, jobs int, keyed bool) {
	for n := range operations * jobs {
		c.job(id, func(sp *engine.Spec) {
			sp.Operation = cell.Operation(fmt.Sprint("op-", n/jobs))
			if keyed {
				sp.Keys = []cell.ConcurrencyKey{{Key: fmt.Sprint(n % jobs), Max: 1}}
			}
		})
	}
}

// The backlog is long enough for most of its jobs to be in slabs.
func TestNewLeaderKnowsTheOldestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.fillBacklog(w.acme, 400)
		time.Sleep(time.Minute)

		w.Follow()
		if resp, err := w.scanReady("op"); connect.CodeOf(err) != connect.CodeUnavailable {
			t.Errorf("a follower answered %v and %v", resp, err)
		}

		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		w.wantReady("op", 400, time.Minute)
	})
}

func TestMigratingJobsAreCountedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const class = pb.Class_CLASS_INTERACTIVE
		p := openPair(t, nil)
		source, target := p.cells[0], p.cells[1]
		fenced := func(prefix string) bool {
			resp, _ := source.scanReady(prefix)
			return slices.ContainsFunc(resp.GetProgress().GetSwitches(), (*pb.LaneSwitch).GetFenced)
		}

		source.fillBacklog(source.acme, 3)
		time.Sleep(time.Minute)
		p.stage(class)
		p.track(class)
		p.copy(class, 0)
		source.wantReady("op", 3, time.Minute)
		target.wantReady("op", 0, 0)

		// Neither cell counts the jobs now, so the source must say that its count is incomplete.
		p.fence(class)
		if !fenced("op") || fenced("other") {
			t.Errorf("fenced: %t for the jobs' prefix, %t for another", fenced("op"), fenced("other"))
		}

		p.copy(class, 0)
		p.commit(class)
		source.wantReady("op", 0, 0)
		target.wantReady("op", 3, time.Minute)
		if fenced("op") {
			t.Error("the source still reports a fence")
		}
	})
}

func TestOperationPrefixesAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		most := slices.Repeat([]string{"op"}, wire.OperationPrefixesMax)
		if _, err := w.scanReady(most...); err != nil {
			t.Errorf("at the limit: %v", err)
		}

		for _, c := range []struct {
			name, field string
			prefixes    []string
		}{
			{"none", "operation_prefixes", nil},
			{"too many", "operation_prefixes", append(most, "op")},
			{"empty", "operation_prefixes[1]", []string{"op", ""}},
			{"wildcard", "operation_prefixes[0]", []string{"mail.*"}},
			{"too long", "operation_prefixes[0]", []string{strings.Repeat("a", 129)}},
		} {
			_, err := w.scanReady(c.prefixes...)
			wantRejection(t, c.name, err, connect.CodeInvalidArgument, "BAD_FIELD", c.field)
		}
	})
}

// BenchmarkCountReady measures one poll of an autoscaler.
func BenchmarkCountReady(b *testing.B) {
	for _, size := range []struct {
		name                      string
		tenants, operations, jobs int
		keyed                     bool
	}{
		{"idle tenants", 10_000, 0, 0, false},
		{"short backlogs", 10_000, 1, 1, false},
		{"long backlogs", 1000, 1, 200, false},
		{"concurrency keys", 1, 500, 128, true},
	} {
		b.Run(size.name, func(b *testing.B) {
			c := newLargeCell(b)
			for i := range size.tenants {
				id := cell.TenantID(fmt.Sprint("tenant-", i))
				c.tenant(id)
				c.backlog(id, size.operations, size.jobs, size.keyed)
			}
			c.flush()
			c.lead()

			operator := as(b.Context(), cell.Caller{
				Key: "key_ops", Permissions: []cell.Permission{cell.PermissionOperate},
			})
			req := &pb.ScanCellRequest{
				Kind: pb.ScanKind_SCAN_KIND_READY, OperationPrefixes: []string{"op-"}, Limit: 1,
			}
			for b.Loop() {
				for more := true; more; more = len(req.GetResume()) > 0 {
					resp, err := c.s.Scans().ScanCell(operator, req)
					if err != nil {
						b.Fatal(err)
					}
					req.Resume = resp.GetProgress().GetResume()
				}
			}
		})
	}
}
