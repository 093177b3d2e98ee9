package client

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Job is a job to submit. Only Operation is required. A zero value selects the server's default;
// [pb.JobSpec] documents the defaults and limits.
type Job struct {
	Operation      string     // the kind of job, which a worker registers a handler for
	Class          cell.Class // interactive when 0
	Payload        Payload    // the handler's input
	IdempotencyKey string     // deduplicates submissions; generated if empty
	// Head start in the tenant's queue, in whole seconds; may be negative
	Priority  time.Duration
	NotBefore time.Time     // earliest start; cannot be combined with Delay
	Delay     time.Duration // earliest start, relative to now; none when negative
	// The job expires if it is still waiting then; excludes DeadlineAfter
	Deadline         time.Time
	DeadlineAfter    time.Duration     // like Deadline, but relative to now on the server's clock
	ExecutionTimeout time.Duration     // how long one attempt may run
	Cost             int64             // estimated cost in micro-units of the cell's cost unit
	Retry            RetryPolicy       // how failed attempts are retried
	Labels           map[string]string // for people and filters
	Retention        time.Duration     // how long the finished job and its result are kept
	Traceparent      string            // the W3C trace context to hand to the worker

	// ConcurrencyKeys each limit how many of the tenant's jobs with that key run at once. A job can
	// have up to 4.
	ConcurrencyKeys []cell.ConcurrencyKey
	// Resources estimates the job's usage by resource, such as tokens, in each resource's own unit.
	Resources map[string]float64
	// Preemptible lets the cell stop the job to return a borrowed slot to another class. The job
	// runs again without using up an attempt.
	Preemptible bool
	// KeepLog keeps the handler's log even if the attempt succeeds.
	KeepLog bool
	// Budgets maps budget IDs to the units that the job takes, in addition to its operation's
	// budgets.
	Budgets map[string]int32
	// Rank is the shedding priority, which determines the jobs that an overloaded cell rejects
	// first. Zero selects the class's default.
	Rank pb.Rank

	// BatchID adds the job to an open job batch of the same class. See [Client.CreateBatch].
	BatchID string
	// BatchParent names the running attempt that adds the job to its own batch, which may be
	// closed. The method Child of a worker's task sets it.
	BatchParent Token
	// After lists the job's dependencies.
	After After
	// Callback is the webhook to send when the job finishes.
	Callback Callback

	// Sequence names jobs that have one class and run one at a time, in submission order. A
	// client sends the calls for one sequence one after another, in the order in which they began.
	Sequence string
	// UniqueKey lets at most one job of the operation and class wait under this key. A job releases
	// it when it starts.
	UniqueKey string
	// UniquePolicy is [UniqueKeep] or [UniqueReplace], which debounces together with Delay.
	UniquePolicy pb.UniquePolicy
	// DelayMax limits how long replacements postpone the job; ten times Delay when 0.
	DelayMax time.Duration
}

// RetryPolicy controls how often and how soon a failed job is retried. A retry waits for a random
// time below its backoff, so it can come sooner than DelayMin.
type RetryPolicy struct {
	AttemptsMax int           // 25 when 0
	DelayMin    time.Duration // the first backoff, which doubles with each retry; 1 s when 0
	DelayMax    time.Duration // the longest backoff; 1 h when 0
	// AtMostOnce fails the job instead of running it again, even if its worker is lost. The job has
	// one attempt.
	AtMostOnce bool
}

// Submitted is a job that was accepted durably.
type Submitted struct {
	ID             string
	State          pb.JobState
	Duplicate      bool   // the job already existed under this idempotency key or unique key
	IdempotencyKey string // the idempotency key that was sent
	// Sidelined is set if the job exceeded a rate limit or quota and went to the overflow queue. It
	// runs when there is spare capacity.
	Sidelined bool
	// DeadlineWarning, if not empty, explains why the job will probably expire before it starts.
	DeadlineWarning string
	// QuotaWarning names a quota that is nearly used up; empty otherwise.
	QuotaWarning string
	// ReplacedID is the waiting job that this one replaced, if any.
	ReplacedID string
}

// NewIdempotencyKey returns a unique idempotency key with 128 random bits.
func NewIdempotencyKey() string { return rand.Text() }

// spec returns the wire form of j, generating an idempotency key if needed. It rejects invalid
// UTF-8, which would fail a whole batch. The server validates the rest per job.
func (j *Job) spec() (*pb.JobSpec, error) {
	payload, err := j.Payload.Proto()
	if err != nil {
		return nil, err
	}
	if j.Priority%time.Second != 0 {
		return nil, badField("job.priority", fmt.Sprintf("is %v", j.Priority), "give whole seconds")
	}
	if j.DeadlineAfter != 0 && !j.Deadline.IsZero() {
		return nil, badField("job.deadline_after", "cannot be combined with deadline",
			"give one of them")
	}

	s := &pb.JobSpec{
		Operation:        j.Operation,
		Class:            classProto(j.Class),
		Payload:          payload,
		IdempotencyKey:   j.IdempotencyKey,
		Priority:         clampInt32(int64(j.Priority / time.Second)),
		NotBefore:        timeProto(j.NotBefore),
		Delay:            durationProto(max(j.Delay, 0)),
		Deadline:         timeProto(j.Deadline),
		DeadlineAfter:    durationProto(j.DeadlineAfter),
		ExecutionTimeout: durationProto(j.ExecutionTimeout),
		Cost:             j.Cost,
		Labels:           j.Labels,
		Retention:        durationProto(j.Retention),
		Traceparent:      j.Traceparent,
		Resources:        j.Resources,
		Preemptible:      j.Preemptible,
		KeepLog:          j.KeepLog,
		Rank:             j.Rank,
		BatchId:          j.BatchID,
		BatchParent:      string(j.BatchParent),
		After:            j.After.message(),
		Callback:         j.Callback.message(),
		Budgets:          j.Budgets,
		Sequence:         j.Sequence,
		UniqueKey:        j.UniqueKey,
		UniquePolicy:     j.UniquePolicy,
		DelayMax:         durationProto(j.DelayMax),
	}
	for _, k := range j.ConcurrencyKeys {
		s.ConcurrencyKeys = append(s.ConcurrencyKeys, &pb.ConcurrencyKey{Key: k.Key, Max: k.Max})
	}

	if s.IdempotencyKey == "" {
		s.IdempotencyKey = NewIdempotencyKey()
	}

	if j.Retry != (RetryPolicy{}) {
		attempts := clampInt32(int64(j.Retry.AttemptsMax))
		s.Retry = &pb.RetryPolicy{
			AttemptsMax: cell.AttemptsToSend(attempts, j.Retry.AtMostOnce),
			DelayMin:    durationProto(j.Retry.DelayMin), DelayMax: durationProto(j.Retry.DelayMax),
			AtMostOnce: j.Retry.AtMostOnce,
		}
	}
	return s, checkText(s)
}

func checkText(s *pb.JobSpec) error {
	invalid := func(field, name string) error {
		return badField(field, fmt.Sprintf("has %.64q, which is not UTF-8", name),
			"encode it as UTF-8")
	}
	for _, k := range s.ConcurrencyKeys {
		if !utf8.ValidString(k.GetKey()) {
			return invalid("job.concurrency_keys", k.GetKey())
		}
	}

	for name := range s.Resources {
		if !utf8.ValidString(name) {
			return invalid("job.resources", name)
		}
	}

	for name := range s.Budgets {
		if !utf8.ValidString(name) {
			return invalid("job.budgets", name)
		}
	}

	for name, value := range s.Labels {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return invalid("job.labels", name)
		}
	}

	return cmp.Or(
		checkUTF8("job.operation", s.GetOperation()),
		checkUTF8("job.idempotency_key", s.GetIdempotencyKey()),
		checkUTF8("job.traceparent", s.GetTraceparent()),
		checkUTF8("job.sequence", s.GetSequence()),
		checkUTF8("job.unique_key", s.GetUniqueKey()),
		checkUTF8("job.batch_id", s.GetBatchId()),
		checkUTF8("job.after", s.GetAfter().GetJobIds()...),
		checkUTF8("job.after", s.GetAfter().GetBatchIds()...),
		checkUTF8("job.batch_parent", s.GetBatchParent()),
		checkCallback("job.callback", s.GetCallback()),
	)
}

func checkUTF8(field string, texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return badField(field, "is not UTF-8", "encode it as UTF-8")
		}
	}
	return nil
}

// specBytes estimates the encoded size of s from its variable fields plus the largest size of the
// fixed ones. The estimate is never much too low.
func specBytes(s *pb.JobSpec) int {
	const fixed = 160
	n := fixed + len(s.Operation) + len(s.IdempotencyKey) + len(s.Traceparent) +
		len(s.BatchParent) + len(s.ParentJobId) +
		len(s.GetPayload().GetContentType()) +
		len(s.GetPayload().GetJson()) + len(s.GetPayload().GetData())
	for name, value := range s.Labels {
		n += len(name) + len(value) + 8
	}

	for _, k := range s.ConcurrencyKeys {
		n += len(k.GetKey()) + 16
	}

	for name := range s.Resources {
		n += len(name) + 16
	}

	for name := range s.Budgets {
		n += len(name) + 16
	}

	if s.After != nil || s.Callback != nil {
		n += proto.Size(s.GetAfter()) + proto.Size(s.GetCallback())
	}
	return n + len(s.Sequence) + len(s.UniqueKey) + len(s.BatchId)
}

// classProto relies on equal numbers. 0 is unspecified, and the server rejects unknown values.
func classProto(c cell.Class) pb.Class { return pb.Class(c) }

func timeProto(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

func durationProto(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

// clampInt32 saturates instead of wrapping, so that the server rejects an oversized value.
func clampInt32(n int64) int32 {
	const limit = 1<<31 - 1
	return int32(max(-limit, min(limit, n)))
}

// Ended reports whether s is a final state.
func Ended(s pb.JobState) bool {
	switch s {
	case pb.JobState_JOB_STATE_SUCCEEDED, pb.JobState_JOB_STATE_FAILED,
		pb.JobState_JOB_STATE_CANCELLED,
		pb.JobState_JOB_STATE_EXPIRED, pb.JobState_JOB_STATE_QUARANTINED:
		return true
	case pb.JobState_JOB_STATE_UNSPECIFIED, pb.JobState_JOB_STATE_DELAYED,
		pb.JobState_JOB_STATE_READY,
		pb.JobState_JOB_STATE_LEASED:
		return false
	default:
		return false
	}
}
