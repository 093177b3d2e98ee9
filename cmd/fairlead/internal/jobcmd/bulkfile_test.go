package jobcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

const roundTrip = 40 * time.Millisecond

// distantServer responds after a round trip. Of concurrent calls, the last arrives first. A job's
// cost is its line number, and also its ID.
type distantServer struct {
	fairleadv1connect.JobServiceClient
	reject func(line int) *pb.Rejection // may be nil
	small  bool                         // the file counts as small

	mu                  sync.Mutex
	calls, bytes        int // in flight
	callsMost, byteMost int
	accepted            []int
}

func (s *distantServer) SubmitBatch(
	ctx context.Context, req *pb.SubmitBatchRequest,
) (*pb.SubmitBatchResponse, error) {
	size := 0
	for _, job := range req.GetJobs() {
		size += proto.Size(job)
	}
	s.mu.Lock()
	s.calls, s.bytes = s.calls+1, s.bytes+size
	s.callsMost, s.byteMost = max(s.callsMost, s.calls), max(s.byteMost, s.bytes)
	s.mu.Unlock()

	err := client.Pause(ctx, roundTrip-time.Duration(req.GetJobs()[0].GetCost()))

	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls, s.bytes = s.calls-1, s.bytes-size
	if err != nil {
		return nil, err
	}

	resp := &pb.SubmitBatchResponse{}
	for _, job := range req.GetJobs() {
		line, result := int(job.GetCost()), &pb.SubmitResult{}
		if s.reject != nil {
			result.Rejection = s.reject(line)
		}
		if result.GetRejection() == nil {
			result.JobId, s.accepted = strconv.Itoa(line), append(s.accepted, line)
		}
		resp.Results = append(resp.Results, result)
	}
	return resp, nil
}

// submit submits a bulk file and returns the printed IDs.
func (s *distantServer) submit(ctx context.Context, from io.Reader) (ids []int, err error) {
	var out strings.Builder
	a := &cli.App{Out: &out, Err: io.Discard, Now: time.Now}
	p := &output.Printer{Out: &out, Format: output.FormatName}
	b := &fileSubmitter{
		a: a, template: &pb.JobSpec{Operation: "x"}, printer: p, list: output.NewList(p, resultView()),
		session: &cli.Session{App: a, Jobs: s, Timeout: 5 * time.Second},
		run:     fileRun{key: "run"}, progress: a.NewProgress(), large: !s.small,
	}
	err = b.submitAll(ctx, from)

	for id := range strings.FieldsSeq(out.String()) {
		line, _ := strconv.Atoi(id)
		ids = append(ids, line)
	}
	return ids, err
}

// bulkFile returns a file of n lines. The lines in special have the given further fields.
func bulkFile(n int, fields string, special ...int) io.Reader {
	var file strings.Builder
	for line := 1; line <= n; line++ {
		more := ""
		if fields != "" && (special == nil || slices.Contains(special, line)) {
			more = "," + fields
		}
		fmt.Fprintf(&file, "{\"cost\":%d%s}\n", line, more)
	}
	return strings.NewReader(file.String())
}

func fullBacklog() *pb.Rejection {
	return &pb.Rejection{Code: "resource_exhausted", RetryAfter: durationpb.New(time.Second)}
}

func TestBulkFileSharesRoundTrips(t *testing.T) {
	large := `"payload":{"json":["` + strings.Repeat("x", 16<<10) + `"]}`
	for name, tt := range map[string]struct {
		lines      int
		fields     string
		roundTrips int
	}{
		"25 calls of small jobs": {25 * batchJobsMax, "", 4},
		"31 MiB of large jobs":   {31 << 6, large, 4},
		"one sequence":           {5 * batchJobsMax, `"sequence":"s"`, 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, began := &distantServer{}, time.Now()
				ids, err := s.submit(t.Context(), bulkFile(tt.lines, tt.fields))
				if err != nil || len(ids) != tt.lines || !slices.IsSorted(ids) {
					t.Errorf("printed %d IDs, sorted: %t, error: %v", len(ids), slices.IsSorted(ids), err)
				}

				if got := int(time.Since(began).Round(roundTrip) / roundTrip); got != tt.roundTrips {
					t.Errorf("took %d round trips, want %d", got, tt.roundTrips)
				}
				if s.callsMost > fileCallsMax || s.byteMost > fileCallsBytesMax {
					t.Errorf("%d calls and %d bytes were in flight", s.callsMost, s.byteMost)
				}
			})
		})
	}
}

func TestSmallBulkFileIsAcceptedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &distantServer{small: true}
		_, err := s.submit(t.Context(), bulkFile(2500, ""))
		if err != nil || len(s.accepted) != 2500 || !slices.IsSorted(s.accepted) {
			t.Errorf("accepted %d jobs, in order: %t, error: %v",
				len(s.accepted), slices.IsSorted(s.accepted), err)
		}
	})
}

func TestOnlyAFileOfKnownSizeIsLarge(t *testing.T) {
	if isLarge(nil) {
		t.Error("standard input is large")
	}

	file, err := os.Create(filepath.Join(t.TempDir(), "jobs.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int64{0, orderedBytesMax, orderedBytesMax + 1} {
		if err := file.Truncate(size); err != nil {
			t.Fatal(err)
		}
		if got, want := isLarge(file), size > orderedBytesMax; got != want {
			t.Errorf("a file of %d bytes is large: %t, want %t", size, got, want)
		}
	}
	if err := file.Close(); err != nil {
		t.Error(err)
	}
}

// The two lines are in calls that would otherwise be concurrent.
func TestBulkFileKeepsTheOrderOfAKey(t *testing.T) {
	const first, second = 600, 1700
	for _, fields := range []string{`"sequence":"k"`, `"uniqueKey":"k"`, `"idempotencyKey":"k"`} {
		for _, rejections := range []int{0, 2} {
			synctest.Test(t, func(t *testing.T) {
				s := &distantServer{reject: func(line int) *pb.Rejection {
					if line != first || rejections == 0 {
						return nil
					}
					rejections--
					return fullBacklog()
				}}
				ids, err := s.submit(t.Context(), bulkFile(2500, fields, first, second))
				if err != nil || len(ids) != 2500 || len(s.accepted) != 2500 {
					t.Errorf("%s: printed %d of %d jobs: %v", fields, len(ids), len(s.accepted), err)
				}
				if slices.Index(s.accepted, second) < slices.Index(s.accepted, first) {
					t.Errorf("%s: line %d overtook line %d", fields, second, first)
				}
			})
		}
	}
}

func TestBulkFileStopsASequenceAtItsRejectedLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &distantServer{reject: func(line int) *pb.Rejection {
			return map[int]*pb.Rejection{600: {Code: "invalid_argument"}}[line]
		}}
		ids, err := s.submit(t.Context(), bulkFile(2500, `"sequence":"s"`, 600, 1700))
		if err != nil || len(ids) != 2498 || slices.Contains(s.accepted, 1700) {
			t.Errorf("printed %d jobs: %v", len(ids), err)
		}
	})
}

func TestBulkFileSendsOneCallAtATimeAfterARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rejected bool
		s := &distantServer{reject: func(int) *pb.Rejection {
			if rejected {
				return nil
			}
			rejected = true
			return fullBacklog()
		}}
		if _, err := s.submit(t.Context(), bulkFile(2500, "")); err != nil || s.callsMost != 1 {
			t.Errorf("%d calls were in flight: %v", s.callsMost, err)
		}
	})
}

func TestStoppedBulkFileReportsEveryAcceptedJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &distantServer{reject: func(line int) *pb.Rejection {
			if line > 700 && line <= 1000 {
				return fullBacklog()
			}
			return nil
		}}
		ids, err := s.submit(t.Context(), bulkFile(2000, ""))

		const want = "700 jobs accepted, up to line 700, and 1000 from later lines"
		if p, ok := errors.AsType[*failure.Problem](err); !ok || !strings.Contains(p.Why, want) {
			t.Errorf("got %#v, want %q", err, want)
		}
		if !slices.Equal(ids, slices.Sorted(slices.Values(s.accepted))) {
			t.Errorf("printed %d of %d jobs", len(ids), len(s.accepted))
		}
	})
}

func TestInterruptedBulkFileEndsItsCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), roundTrip*3/2)
		defer cancel()
		s := &distantServer{}
		ids, err := s.submit(ctx, bulkFile(6000, ""))

		p, ok := errors.AsType[*failure.Problem](err)
		if !ok || p.Code != failure.Interrupted || len(ids) != batchJobsMax || s.calls != 0 {
			t.Errorf("printed %d jobs and left %d calls: %v", len(ids), s.calls, err)
		}
	})
}
