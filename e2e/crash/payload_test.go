package crash

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// payloadServer is a server whose jobs have payloads that repeat their operation's name.
type payloadServer struct {
	*harness.Server

	t       *testing.T
	jobs    fairleadv1connect.JobServiceClient
	workers fairleadv1connect.WorkerServiceClient
}

func startPayloadServer(t *testing.T, dir string) *payloadServer {
	t.Helper()
	server := harness.NewServer(t, harness.Config{Dir: dir, Tenants: []string{"acme"}})
	server.Start()
	return connectPayloadServer(t, server)
}

func connectPayloadServer(t *testing.T, server *harness.Server) *payloadServer {
	t.Helper()
	acme, worker := server.Conn("acme"), server.Conn("worker")
	return &payloadServer{
		Server: server, t: t,
		jobs:    fairleadv1connect.NewJobServiceClient(acme.HTTP, acme.URL, acme.Options...),
		workers: fairleadv1connect.NewWorkerServiceClient(worker.HTTP, worker.URL, worker.Options...),
	}
}

func (s *payloadServer) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v\n%s", err, s.Process().Output())
	}
}

func repeating(text string, size int) *pb.Payload {
	return &pb.Payload{Body: &pb.Payload_Data{Data: bytes.Repeat([]byte(text), size/len(text))}}
}

func (s *payloadServer) submit(operation string, count, size int) {
	s.t.Helper()
	batch := &pb.SubmitBatchRequest{}
	for range count {
		spec := &pb.JobSpec{Operation: operation, Payload: repeating(operation, size)}
		batch.Jobs = append(batch.Jobs, spec)
	}
	response, err := s.jobs.SubmitBatch(s.t.Context(), batch)
	s.must(err)
	for _, result := range response.GetResults() {
		if result.GetRejection() != nil {
			s.t.Fatalf("a job was rejected: %v", result.GetRejection())
		}
	}
}

// run leases some of an operation's jobs, reports a result for each, and returns the leases.
func (s *payloadServer) run(operation string, result *pb.Payload) []*pb.JobLease {
	s.t.Helper()
	leased, err := s.workers.Lease(s.t.Context(), &pb.LeaseRequest{
		Session: operation, Operations: []string{operation}, Slots: 40, Wait: durationpb.New(0),
	})
	s.must(err)

	report := &pb.ReportRequest{Session: operation}
	for _, l := range leased.GetLeases() {
		report.Outcomes = append(report.Outcomes, &pb.Outcome{
			JobId: l.GetJobId(), Token: l.GetToken(),
			Result: &pb.Outcome_Success{Success: &pb.Success{Result: result}},
		})
	}
	_, err = s.workers.Report(s.t.Context(), report)
	s.must(err)
	return leased.GetLeases()
}

// files returns the files of the server's logs that match a pattern.
func (s *payloadServer) files(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(s.Dir(), "cell*", pattern))
	s.must(err)
	return paths
}

const (
	segmentFiles  = "log/*.wal"
	snapshotFiles = "snapshots/*[0-9]/state.bin"
)

// damage zeroes a sector of an operation's payload.
func (s *payloadServer) damage(pattern, operation string) {
	s.t.Helper()
	const sector = 512
	for _, path := range s.files(pattern) {
		data, err := os.ReadFile(path)
		s.must(err)
		at := bytes.Index(data, repeating(operation, 2*sector).GetData())
		if at < 0 {
			continue
		}

		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		s.must(err)
		_, err = file.WriteAt(make([]byte, sector), int64(at+sector))
		s.must(err)
		s.must(file.Close())
		return
	}
	s.t.Fatalf("no file %s has the payload of %s", pattern, operation)
}

func (s *payloadServer) job(operation string) *pb.Job {
	s.t.Helper()
	list, err := s.jobs.ListJobs(s.t.Context(), &pb.ListJobsRequest{
		Operation: operation, Whole: true,
	})
	s.must(err)
	if len(list.GetJobs()) != 1 {
		s.t.Fatalf("%s has %d jobs, want 1", operation, len(list.GetJobs()))
	}
	return list.GetJobs()[0]
}

// A single server finds damaged payloads in each of its files, while it runs and when it starts.
func TestDamagedPayloadCostsOnlyItsJob(t *testing.T) {
	testenv.NeedFull(t, "it restarts a server several times")
	t.Parallel()
	const size = 8 << 10
	s := startPayloadServer(t, "")
	lost := []string{"before-snapshot", "snapshot-at-start", "snapshot-in-use", "last-entry"}
	s.submit("intact", 1, size)
	s.submit("finished", 1, size)
	s.run("finished", nil)
	for _, operation := range lost {
		s.submit(operation, 1, size)
	}

	s.Kill()
	s.damage(segmentFiles, "last-entry")
	s.Start()

	s.damage(segmentFiles, "finished")
	s.damage(segmentFiles, "before-snapshot")
	for range 29 { // just enough for a snapshot
		s.submit("filler", 40, 60_000)
	}
	harness.Eventually(t, 2*time.Minute, "a snapshot compacts the log", func() bool {
		return len(s.files(snapshotFiles)) == 1 && len(s.files(segmentFiles)) <= 2
	})

	s.Kill()
	s.damage(snapshotFiles, "snapshot-at-start")
	s.Start()
	s.damage(snapshotFiles, "snapshot-in-use")

	for _, operation := range lost {
		if leases := s.run(operation, nil); len(leases) > 0 {
			t.Errorf("%s ran with a damaged payload", operation)
		}
		job := s.job(operation)
		if job.GetState() != pb.JobState_JOB_STATE_FAILED {
			t.Errorf("%s is %v, want it failed", operation, job.GetState())
		}
		if !strings.Contains(job.GetError(), "damaged") {
			t.Errorf("%s has the error %q, want one about the damage", operation, job.GetError())
		}
	}
	if got := s.job("finished").GetState(); got != pb.JobState_JOB_STATE_SUCCEEDED {
		t.Errorf("the finished job is %v, want it succeeded", got)
	}
	if !s.job("snapshot-at-start").GetPayloadDamaged() || s.job("intact").GetPayloadDamaged() {
		t.Error("payload_damaged does not tell a damaged payload from an intact one")
	}
	got, want := s.job("intact").GetPayload().GetData(), repeating("intact", size).GetData()
	if !bytes.Equal(got, want) {
		t.Errorf("the intact job has the payload %.40q, want %.40q", got, want)
	}
}

// The snapshot of a backup covers the log's last entries, so damage to them must cost nothing.
func TestDamageThatASnapshotCoversCostsNothing(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"last entry", "entry of an earlier release"} {
		t.Run(name, func(t *testing.T) {
			const size = 8 << 10
			s := startPayloadServer(t, "")
			s.submit("covered", 1, size)
			s.backUp()
			if name != "last entry" {
				s.submit("later", 1, size)
			}

			s.Kill()
			s.damage(segmentFiles, "covered")
			for _, sums := range s.files("payload-sums/*") { // earlier releases wrote none
				s.must(os.Remove(sums))
			}
			s.Start()

			got, want := s.job("covered").GetPayload().GetData(), repeating("covered", size).GetData()
			if !bytes.Equal(got, want) {
				t.Errorf("the job has the payload %.40q, want %.40q", got, want)
			}
			if name != "last entry" {
				s.job("later")
			}

			s.submit("afterward", 1, size)
			s.Kill()
			s.Start()
			s.job("afterward")
		})
	}
}

// backUp takes a backup, and discards it.
func (s *payloadServer) backUp() {
	s.t.Helper()
	admin := s.Conn("admin")
	backups := fairleadv1connect.NewBackupServiceClient(admin.HTTP, admin.URL, admin.Options...)
	stream, err := backups.CreateBackup(s.t.Context(), &pb.CreateBackupRequest{Download: true})
	s.must(err)
	defer stream.Close()

	for more := true; more; {
		more = stream.Receive()
	}
	s.must(stream.Err())
}
