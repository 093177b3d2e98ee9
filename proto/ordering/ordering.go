// Package ordering defines which submissions must not overtake each other, for both cells and
// clients. Start with [KeyOf].
package ordering

import (
	"connectrpc.com/connect"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Key identifies a tenant's jobs whose order of submission matters: those of one sequence, or those
// that replace each other under one unique key.
type Key struct {
	batch           bool   // the class
	operation, name string // operation is empty for a sequence
}

// KeyOf returns a job's key, or false if its order does not matter.
func KeyOf(job *pb.JobSpec) (Key, bool) {
	batch := job.GetClass() == pb.Class_CLASS_BATCH
	switch {
	case job.GetSequence() != "":
		return Key{batch: batch, name: job.GetSequence()}, true
	case job.GetUniqueKey() != "" && job.GetUniquePolicy() == pb.UniquePolicy_UNIQUE_POLICY_REPLACE:
		return Key{batch, job.GetOperation(), job.GetUniqueKey()}, true
	default:
		return Key{}, false
	}
}

// Failures remembers the first failure under each key in a list of submissions. The zero value is
// ready to use.
type Failures[T any] struct{ first map[Key]T }

// Add records why a job failed.
func (f *Failures[T]) Add(job *pb.JobSpec, why T) {
	key, ordered := KeyOf(job)
	if _, known := f.first[key]; known || !ordered {
		return
	}
	if f.first == nil {
		f.first = map[Key]T{}
	}
	f.first[key] = why
}

// Before returns the failure of an earlier job that the given job must not overtake, if any.
func (f *Failures[T]) Before(job *pb.JobSpec) (why T, failed bool) {
	if f.first != nil {
		key, _ := KeyOf(job)
		why, failed = f.first[key]
	}
	return why, failed
}

// ReasonEarlierRejected rejects a job that must not overtake an earlier, rejected job.
const ReasonEarlierRejected = "EARLIER_JOB_REJECTED"

// Behind returns the rejection of a job that must not overtake the job that got earlier. It asks
// for the same delay, so that a caller retries both jobs or neither.
func Behind(earlier *pb.Rejection) *pb.Rejection {
	return &pb.Rejection{
		Code: connect.CodeAborted.String(), Reason: ReasonEarlierRejected,
		Message: "an earlier job with the same sequence or unique key was not accepted, and this " +
			"job must not overtake it: " + earlier.GetMessage(),
		RetryAfter: earlier.GetRetryAfter(), Limit: earlier.GetLimit(), Scope: earlier.GetScope(),
		Value: earlier.GetValue(), Bound: earlier.GetBound(),
	}
}
