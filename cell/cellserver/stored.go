package cellserver

import (
	"context"
	"errors"
	"slices"

	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/ordering"
)

// hashScheme is a way of hashing the request body stored with an idempotency key. A key lasts as
// long as its job and beyond, so a state can have hashes from every release that has led its cell.
type hashScheme uint8

const (
	// hashUnblinded is hashWork, as it is stored while the tenant has no data key.
	hashUnblinded hashScheme = iota
	// hashSent covers the job as it was sent, except for its idempotency key and retry_key. It was
	// stored below feature level 3.
	hashSent
	// hashMarked is hashSent plus retry_key. It was stored at feature level 1, because the first
	// release hashes unknown fields.
	hashMarked
	hashSchemes
)

// hash returns the hash that was stored for a job under the scheme.
func (how hashScheme) hash(job *pb.JobSpec) (hash [16]byte) {
	if how == hashUnblinded {
		hash, _ = hashWork(job, nil)
		return hash
	}

	retry := job.GetRetryKey()
	job.RetryKey = how != hashSent
	hash, _ = hashBody(job, nil)
	job.RetryKey = retry
	return hash
}

// retryOtherHashes resubmits the jobs whose idempotency key had a different hash, using the other
// hashes that the same body may have. The first submission may predate a rise of the feature level
// or the tenant's data key, or may have lacked retry_key. Such conflicts are rare, so this normally
// costs nothing.
func (h Jobs) retryOtherHashes(
	ctx context.Context, call *leader.Submit, jobs []*pb.JobSpec, at []int,
) error {
	if !slices.ContainsFunc(call.Results, func(r engine.Result) bool { return r.Err != nil }) {
		return nil
	}

	for other := range hashSchemes {
		second := &leader.Submit{Epochs: call.Epochs, Again: true, Late: call.Late}
		var of []int
		var retried ordering.Failures[struct{}] // jobs rejected behind these get another chance too
		for k := range call.Results {
			job := jobs[at[k]]
			_, taken := errors.AsType[*engine.KeyTakenError](call.Results[k].Err)
			if behind, ok := errors.AsType[*leader.BehindError](call.Results[k].Err); ok {
				if _, resent := retried.Before(job); resent &&
					errors.As(behind.Earlier, new(*engine.KeyTakenError)) {
					second.Items, of = append(second.Items, call.Items[k]), append(of, k)
				}
			}
			if !taken {
				continue
			}

			f := call.Items[k]
			f.BodyHash = other.hash(job)
			if f.BodyHash == call.Items[k].BodyHash {
				continue
			}

			second.Items = append(second.Items, f)
			of = append(of, k)
			retried.Add(job, struct{}{})
		}

		if len(of) == 0 {
			continue
		}
		if err := h.server.replica.Do(ctx, &leader.Call{Submit: second}); err != nil {
			return err
		}

		for i, k := range of {
			call.Results[k] = second.Results[i]
		}
	}
	return nil
}
