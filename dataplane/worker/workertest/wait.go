package workertest

import (
	"fmt"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Child is a job that a handler waited for. It has succeeded, unless Error or Unfinished is set.
type Child struct {
	Job        client.Job // such as one of [worker.Outcome.Children]
	Result     client.Payload
	Error      string
	Unfinished bool // the wait timed out before this job had finished
}

// WithFinishedWait runs the job after its wait for these children, or for given jobs, has ended.
// The wait has timed out if any of them is unfinished.
func WithFinishedWait(name string, children ...Child) Option {
	return func(r *run) {
		record := &pb.WaitRecord{Name: name, Result: pb.WaitResult_WAIT_RESULT_FINISHED}
		var jobs []*pb.Job
		for i, child := range children {
			job := child.message(r, i)
			switch {
			case child.Unfinished:
				job.State = pb.JobState_JOB_STATE_READY
				record.Result = pb.WaitResult_WAIT_RESULT_TIMED_OUT
				record.Unfinished++
			case child.Error != "":
				job.State = pb.JobState_JOB_STATE_FAILED
				record.Failed++
			default:
				job.State = pb.JobState_JOB_STATE_SUCCEEDED
				record.Succeeded++
			}
			jobs = append(jobs, job)
		}
		r.addWait(record, jobs)
	}
}

// WithWakeUp runs the job after a wake-up has ended its wait.
func WithWakeUp(name string) Option {
	return func(r *run) {
		r.addWait(&pb.WaitRecord{Name: name, Result: pb.WaitResult_WAIT_RESULT_WOKEN}, nil)
	}
}

// WithTimedOutWait runs the job after its wait for a wake-up has timed out.
func WithTimedOutWait(name string) Option {
	return func(r *run) {
		r.addWait(&pb.WaitRecord{Name: name, Result: pb.WaitResult_WAIT_RESULT_TIMED_OUT}, nil)
	}
}

func (r *run) addWait(record *pb.WaitRecord, jobs []*pb.Job) {
	r.task.Waits = append(r.task.Waits, record)
	r.waited[record.GetName()] = jobs
}

// message returns the ith child of the run's next wait, without a state.
func (c Child) message(r *run, i int) *pb.Job {
	encode := func(p client.Payload) *pb.Payload {
		m, err := p.Proto()
		if err != nil {
			r.tb.Fatalf("workertest: child %d: %v", i, err)
		}
		return m
	}
	return &pb.Job{
		Id:        fmt.Sprintf("job_00000000-0000-7000-8002-%04d%08d", len(r.task.Waits), i),
		Operation: c.Job.Operation, Class: pb.Class(c.Job.Class), Labels: c.Job.Labels,
		IdempotencyKey: c.Job.IdempotencyKey, Payload: encode(c.Job.Payload),
		Result: encode(c.Result), Error: c.Error,
	}
}
