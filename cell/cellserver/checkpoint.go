package cellserver

import (
	"context"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/admit"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/leader"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// parseCheckpoint validates and encrypts a job's checkpoint, which may be nil.
func (h Workers) parseCheckpoint(id cell.JobID, m *fairleadv1.Payload) (engine.Payload, error) {
	p, err := payloadOf("checkpoint", m, nil)
	if err == nil {
		err = admit.Checkpoint("checkpoint", &p)
	}
	if err == nil {
		err = h.server.keys.EncryptFor(id, &p)
	}
	return p, err
}

// addCheckpoints adds the checkpoints of a request's extensions to the parsed report, and returns
// the invalid ones. Their leases are extended all the same.
func (h Workers) addCheckpoints(
	r *leader.Report, extensions []*fairleadv1.Extension,
) (invalid []leader.Checkpoint) {
	for i, x := range extensions {
		ref := r.Extensions[i]
		if x.GetCheckpoint().GetBody() == nil || !h.mayKnow(r.Session.Tenant, ref.JobID) {
			continue
		}
		if state, err := h.parseCheckpoint(ref.JobID, x.GetCheckpoint()); err != nil {
			invalid = append(invalid, leader.Checkpoint{LeaseRef: ref, Err: err})
		} else {
			r.Checkpoints = append(r.Checkpoints, leader.Checkpoint{LeaseRef: ref, State: state})
		}
	}
	return invalid
}

func (h Workers) checkpointResults(
	ctx context.Context, all []leader.Checkpoint,
) (results []*fairleadv1.CheckpointResult) {
	for _, x := range all {
		if x.Stored || x.Err != nil {
			results = append(results, &fairleadv1.CheckpointResult{
				JobId: x.JobID.String(), Token: x.Token.String(),
				Rejection: h.server.ItemRejection(ctx, x.Err),
			})
		}
	}
	return results
}
