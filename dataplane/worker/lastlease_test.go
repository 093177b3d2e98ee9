package worker

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// stallingCell never delivers the response to the first Lease, and delays later requests.
type stallingCell struct {
	Service
	delay time.Duration
}

func (c stallingCell) Lease(
	ctx context.Context, req *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	if req.GetSequence() == 1 {
		_, _ = c.Service.Lease(ctx, req)
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if err := client.Pause(ctx, c.delay); err != nil {
		return nil, err
	}
	return c.Service.Lease(ctx, req)
}

func TestDrainReleasesUndeliveredLeases(t *testing.T) {
	for name, tt := range map[string]struct {
		delay, grace, took time.Duration
		leased             int
	}{
		"slow cell":   {delay: 2 * time.Second, took: 2 * time.Second},
		"hung cell":   {delay: time.Hour, took: lastLeaseTimeout, leased: 2},
		"short grace": {delay: time.Hour, grace: time.Second, took: time.Second, leased: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newFakeCell()
			c.add(2, nil)
			r := start(t, stallingCell{c, tt.delay}, Config{Slots: 2, StopGrace: tt.grace}, noop)
			synctest.Wait()
			began := time.Now()
			err := r.stop()
			took, leased := time.Since(began), c.tally().leased
			if err != nil || took != tt.took || leased != tt.leased {
				t.Errorf("%s: the drain took %v, left %d leases and returned %v",
					name, took, leased, err)
			}
		})
	}
}

// listeningCell counts the Leases that announce a shutdown, and loses the first few.
type listeningCell struct {
	Service
	lost, heard atomic.Int32
}

func (c *listeningCell) Lease(
	ctx context.Context, req *fairleadv1.LeaseRequest,
) (*fairleadv1.LeaseResponse, error) {
	if !req.GetLeaving() {
		return c.Service.Lease(ctx, req)
	}
	if c.lost.Add(-1) >= 0 {
		return nil, errLost()
	}

	c.heard.Add(1)
	return &fairleadv1.LeaseResponse{}, nil
}

func TestDrainIsAnnouncedWhileJobsRun(t *testing.T) {
	for name, tt := range map[string]struct {
		slots int
		lost  int32
		after time.Duration
	}{
		"full worker": {slots: 1},
		"open Lease":  {slots: 2},
		"outage":      {slots: 2, lost: 3, after: 3 * extendEveryMax},
	} {
		synctest.Test(t, func(t *testing.T) {
			fake := newFakeCell()
			fake.add(1, nil)
			c := &listeningCell{Service: fake}
			c.lost.Store(tt.lost)
			r := start(t, c, Config{Slots: tt.slots, Prefetch: -1},
				func(ctx context.Context, _ *Task) (client.Payload, error) {
					return client.Payload{}, client.Pause(ctx, 20*time.Second)
				})
			synctest.Wait()

			r.cancel()
			time.Sleep(tt.after)
			synctest.Wait()
			if c.heard.Load() == 0 {
				t.Errorf("%s: the cell has not heard of the drain after %v", name, tt.after)
			}
			mustStop(t, r)
		})
	}
}
