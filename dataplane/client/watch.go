package client

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Progress is not in the cell's log, so it does not end a long poll. Watch reads it with shorter
// polls, so unwatched jobs add no load on the server. These constants limit those polls.
const (
	// A watch polls at most once in watchEveryMin. While its job does not change, it slows to
	// watchEveryIdle, and sees a change late by at most 1/watchSlowdown of the time since the last.
	watchEveryMin  = time.Second
	watchEveryIdle = 10 * time.Second
	watchSlowdown  = 8

	// watchPollsPerSecond is shared by a client's watches, which must not use up the request rate
	// that its submissions need.
	watchPollsPerSecond = 20
	// watchBytesPerSecond slows the watch of a large job, whose payload is in every response.
	watchBytesPerSecond = 128 << 10
)

// Watch yields the job when its progress changes, after each failed attempt, at least every 30
// seconds in between, and a last time when it finishes. It yields the same errors as [Client.Wait],
// and iteration stops after one.
//
// Watch reads the progress at most once a second, and workers send it about every 3 seconds, so
// shorter steps are skipped. It reads less often while the job does not change, if the job is over
// 128 KiB, or if the client has over 20 watches.
func (c *Client) Watch(ctx context.Context, id string) iter.Seq2[*pb.Job, error] {
	return func(yield func(*pb.Job, error) bool) {
		c.watches.Add(1)
		defer c.watches.Add(-1)

		var last sighting
		changed, due := time.Now(), time.Now().Add(pollMax)
		lengthMax := func() time.Duration {
			return max(watchEveryMin, min(c.watchEvery(last.bytes, changed), time.Until(due)))
		}

		for answer, err := range c.pollJob(ctx, id, lengthMax) {
			job := answer.GetJob()
			seen := sightingOf(job)
			news := err != nil || answer.GetDone() || seen.hasNewsSince(last)
			if news || seen.state != last.state {
				changed = time.Now()
			}

			last = seen
			if news || time.Until(due) <= 0 {
				due = time.Now().Add(pollMax)
				if !yield(job, err) {
					return
				}
			}
		}
	}
}

// watchEvery returns the time between the polls for a job that last changed at the given time.
func (c *Client) watchEvery(bytes int, changed time.Time) time.Duration {
	return max(
		min(time.Since(changed)/watchSlowdown, watchEveryIdle),
		time.Duration(c.watches.Load())*time.Second/watchPollsPerSecond,
		time.Duration(bytes)*time.Second/watchBytesPerSecond,
	)
}

// sighting is a copy of a job's last observed state. The job itself belongs to the caller.
type sighting struct {
	state    pb.JobState
	failed   int32
	progress *pb.Progress
	bytes    int
}

func sightingOf(job *pb.Job) sighting {
	return sighting{
		state: job.GetState(), failed: job.GetFailedAttempts(),
		progress: proto.CloneOf(job.GetProgress()), bytes: proto.Size(job),
	}
}

// hasNewsSince reports whether the job has failed or reported progress. Missing progress is no
// news, because a new leader does not know it at first.
func (s sighting) hasNewsSince(last sighting) bool {
	return s.failed > last.failed || s.progress != nil && !proto.Equal(s.progress, last.progress)
}
