package client

import (
	"context"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Attempts returns the attempts that a job keeps, oldest first, with their logs.
// [Client.Get] returns them without logs.
func (c *Client) Attempts(ctx context.Context, id string) ([]*pb.Attempt, error) {
	if err := checkJobID(id); err != nil {
		return nil, err
	}
	c.retry.addCalls(1)
	answer, err := call(ctx, c.retry, c.retry.attemptTimeout, c.service.GetJob,
		&pb.GetJobRequest{JobId: id, IncludeLogs: true})
	return answer.GetJob().GetAttempts(), err
}
