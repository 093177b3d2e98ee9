package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A stage is a change of the whole cluster that errands can wait for.
type stage int

// The stages, in order. The last four set the clocks ahead, to either side of the default
// retention periods.
const (
	lagging stage = iota // the followers of CellA are slow
	// copied is when a snapshot, a backup or a migration's copy of the resident tenant exists, which
	// lacks all later changes.
	copied
	// divided is when the resident's classes are in different cells, or the control plane is down.
	divided
	upheaval // has ended
	hour23
	hour25
	day13
	day15
	stages
)

const (
	day = 24 * time.Hour
	// tourTimeout is generous, because it only needs to catch hangs.
	tourTimeout = 10 * time.Minute
)

// A tour takes errands through the stages together.
type tour struct {
	kind Upheaval
	// expected counts the errands that are neither finished nor waiting for a stage or a later one.
	expected [stages]sync.WaitGroup
	reached  [stages]chan struct{}

	mu sync.Mutex
	// movers are the tenants of the errands that wait for the upheaval.
	movers []string
}

// An itinerary is one errand's place in a tour.
type itinerary struct {
	*tour
	next stage
}

func (it *itinerary) advance(to stage) {
	for ; it.next <= to; it.next++ {
		it.expected[it.next].Done()
	}
}

func (it *itinerary) leave() { it.advance(stages - 1) }

// until waits for a stage, which begins when no errand has anything left to do before it.
func (e *errand) until(s stage) {
	it := e.itinerary
	it.mu.Lock()
	if s == upheaval && !slices.Contains(it.movers, e.tenant) {
		it.movers = append(it.movers, e.tenant)
	}
	it.mu.Unlock()

	it.advance(s)
	<-it.reached[s]
}

// Tour runs the errands on a cluster in simulated time that was started for the upheaval's site.
// It returns an error only if the cluster could not be taken through the stages.
func Tour(ctx context.Context, u Upheaval, c Cluster) (*ledger.History, error) {
	ctx, stop := context.WithTimeout(ctx, tourTimeout)
	defer stop()
	r := newRun(&Plan{Site: u.Site()}, c)
	defer r.close()
	if err := r.setUp(ctx); err != nil {
		return nil, err
	}
	r.openLedger(true)

	t, all := &tour{kind: u, movers: []string{resident}}, u.scripts()
	for s := range stages {
		t.expected[s].Add(len(all))
		t.reached[s] = make(chan struct{})
	}
	var errs []error
	for i := range all {
		all[i].tenant = cmp.Or(all[i].tenant, all[i].name)
		errs = append(errs, r.enroll(ctx, all[i].tenant))
	}
	for _, s := range all {
		r.users.Go(func() { r.perform(ctx, s, &itinerary{tour: t}) })
	}

	errs = append(errs, r.guide(ctx, t))
	r.users.Wait()
	return r.Close(), errors.Join(errs...)
}

// guide brings about each stage once the errands wait for it.
func (r *run) guide(ctx context.Context, t *tour) error {
	t.expected[lagging].Wait()
	repair := r.cluster.Break(Fault{Lag, Followers, CellA}, func() {})
	close(t.reached[lagging])

	t.expected[copied].Wait()
	repair()
	err := r.upheave(ctx, t)
	t.pass(copied, divided) // in case the upheaval failed before them
	close(t.reached[upheaval])

	for i, ahead := range []time.Duration{23 * time.Hour, 25 * time.Hour, 13 * day, 15 * day} {
		s := hour23 + stage(i)
		t.expected[s].Wait()
		r.cluster.SetClocks(ahead)
		sleep(ctx, machineRecovery)
		close(t.reached[s])
	}
	return err
}

// pass begins each of the stages unless it has begun, and waits until the errands are done with it.
func (t *tour) pass(list ...stage) {
	for _, s := range list {
		select {
		case <-t.reached[s]:
		default:
			close(t.reached[s])
		}
		t.expected[s+1].Wait()
	}
}

// enroll creates a tenant in CellA, and waits until the gateway serves it.
func (r *run) enroll(ctx context.Context, name string) error {
	ctx, stop := context.WithTimeout(ctx, patience)
	defer stop()
	err := ensure(ctx, r.api.tenants.CreateTenant,
		&pb.CreateTenantRequest{Id: name, Placement: &pb.PlacementRules{Cell: CellA}})
	if err != nil {
		return err
	}
	r.Update(func(h *ledger.History) { h.Tenants[name] = &ledger.Tenant{Name: name, Cell: CellA} })

	c := r.clients[keyPlatform].ForTenant(name)
	for {
		_, err := c.Count(ctx, client.Filter{})
		if err == nil {
			return nil
		}
		if !sleep(ctx, pollEvery/10) {
			return fmt.Errorf("the gateway does not serve %s: %w", name, err)
		}
	}
}
