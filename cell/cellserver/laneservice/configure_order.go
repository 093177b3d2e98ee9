package laneservice

import (
	"cmp"
	"context"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/semaphore"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// ConfigureOrderMemory is how long the latest Configure call is remembered. No call is in transit
// for that long, and a control plane that was rebuilt with a lower term waits no longer.
const ConfigureOrderMemory = time.Minute

// configureOrder rejects a Configure call that a later one has overtaken. A policy's epoch does not
// rise with every change, so a delayed call would undo a pause that was already confirmed.
type configureOrder struct {
	lock *semaphore.Weighted // held until the call's entry is in the log

	term, sequence uint64
	at             time.Time
}

// enter admits a call, which must call leave when it is done.
func (o *configureOrder) enter(ctx context.Context, req *pb.ConfigureRequest) error {
	if err := o.lock.Acquire(ctx, 1); err != nil {
		return err
	}

	order := cmp.Or(cmp.Compare(req.GetTerm(), o.term), cmp.Compare(req.GetSequence(), o.sequence))
	if order < 0 && time.Since(o.at) < ConfigureOrderMemory {
		o.leave()
		return rejection.New(connect.CodeUnavailable, &pb.Rejection{
			Reason:  rejection.ReasonNotApplied,
			Message: "the cell has already received newer settings: nothing was changed, try again",
		})
	}

	o.term, o.sequence, o.at = req.GetTerm(), req.GetSequence(), time.Now()
	return nil
}

func (o *configureOrder) leave() { o.lock.Release(1) }
