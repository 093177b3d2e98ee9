package main

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

// The shapes of load on a cluster. NATS has no tenants, so only callers and connections vary.
const (
	shapeAlone   = "one tenant alone"
	shapeBeside  = "one tenant beside another"
	shapeTenants = "64 tenants"
	shapeClients = "64 tenants, a client each"
	shapeJSON    = "64 tenants, HTTP/1.1 and JSON"
	shapeCallers = "64 tenants, 256 callers"
)

const (
	growthCells   = 4
	growthTenants = 10_000
	// lightEvery separates the light tenant's submissions.
	lightEvery        = 20 * time.Millisecond
	lightPayloadBytes = 200
)

// step is one of several measurements on one cluster, which takes too long to start for each.
type step struct {
	shape string
	run   func() (figures, error)
}

// runSteps returns the figures of all steps, each prefixed with its shape.
func runSteps(steps ...step) (figures, error) {
	all := figures{}
	for _, s := range steps {
		got, err := s.run()
		if err != nil {
			return all, err
		}
		for name, value := range got {
			all[s.shape+" "+name] = value
		}
	}
	return all, nil
}

func serverOf(q queue) *server {
	if n, ok := q.(natsQueue); ok {
		return n.server
	}
	return q.(*fairlead).server //nolint:errcheck // only these two run as clusters
}

// clusterSubmissions measures submissions in every shape, with no worker.
func clusterSubmissions(ctx context.Context, o options, q queue) (figures, error) {
	submit := func(q queue, n, tenants int, s *server) func() (figures, error) {
		return func() (figures, error) { return load{n, tenants, s}.submit(ctx, o, q, 1) }
	}
	s := serverOf(q)
	alone := step{shapeAlone, submit(q, callers, 1, s)}
	manyCallers := step{shapeCallers, submit(q, 4*callers, callers, s)}
	if n, ok := q.(natsQueue); ok {
		apart, err := connectNATS(s, callers, n.security)
		if err != nil {
			return nil, err
		}
		return runSteps(alone, manyCallers, step{shapeClients, submit(apart, callers, callers, s)})
	}

	f, ok := q.(*fairlead)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	apart := *f
	plain, err := f.dialJSON()
	if err = errors.Join(err, apart.clientEach()); err != nil {
		return nil, err
	}
	return runSteps(alone,
		step{shapeBeside, func() (figures, error) {
			if err := q.submit(ctx, sender{tenant: 1}, o.payload(0)); err != nil {
				return nil, err
			}
			return alone.run()
		}},
		step{shapeTenants, submit(q, callers, callers, s)},
		manyCallers,
		step{shapeClients, submit(&apart, callers, callers, s)},
		step{shapeJSON, submit(plain, callers, callers, s)})
}

// clusterRuns measures the start latency of an idle cluster, and then jobs that are submitted and
// run.
func clusterRuns(ctx context.Context, o options, q queue) (figures, error) {
	waits, err := starts(ctx, o, q)
	if err != nil {
		return nil, err
	}
	got, err := clusterRates(ctx, o, q)
	maps.Copy(waits, got)
	return waits, err
}

// clusterRates measures jobs that are submitted and run.
func clusterRates(ctx context.Context, o options, q queue) (figures, error) {
	// This opens the connections, and leaves other tenants active.
	warmUp := o
	warmUp.time = 100 * time.Millisecond
	if _, err := starts(ctx, warmUp, q); err != nil {
		return nil, err
	}
	run := func(tenants int) func() (figures, error) {
		return func() (figures, error) { return load{callers, tenants, serverOf(q)}.run(ctx, o, q) }
	}
	steps := []step{{shapeBeside, run(1)}}
	if _, ok := q.(*fairlead); ok {
		steps = append(steps, step{shapeTenants, run(callers)})
	}
	return runSteps(steps...)
}

// lightTenant measures how much longer a light tenant's submissions take while another tenant
// submits at full speed. The light tenant has its own client.
func lightTenant(ctx context.Context, o options, q queue) (figures, error) {
	f, ok := q.(*fairlead)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	light := *f
	if err := light.clientEach(); err != nil {
		return nil, err
	}
	o.time *= 4
	calm, err := submitLatencies(ctx, o, &light, o.time/2)
	if err != nil {
		return nil, err
	}
	var busy []float64
	var lightErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		lightErr = client.Pause(ctx, o.time/4)
		if lightErr == nil { // the busy tenant's warm-up
			busy, lightErr = submitLatencies(ctx, o, &light, o.time)
		}
	})
	got, err := load{callers: callers, tenants: 1}.submit(ctx, o, q, 1)
	wg.Wait()
	if err = errors.Join(err, lightErr); err != nil {
		return nil, err
	}
	got["added p50"] = percentile(busy, 50) - percentile(calm, 50)
	got["added p99"] = percentile(busy, 99) - percentile(calm, 99)
	return got, nil
}

// besideNeighbor measures one tenant's large submissions and batches, first alone and then beside a
// neighbor that submits a small job every second.
func besideNeighbor(ctx context.Context, o options, q queue) (figures, error) {
	f, ok := q.(*fairlead)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	plain, err := f.dialJSON() // the SDK would combine the submissions
	if err != nil {
		return nil, err
	}

	large := o
	large.documents = newDocuments(16 << 10)
	submitLarge := func() (figures, error) { return submissions(callers, 1)(ctx, large, plain) }
	submitBatches := func() (figures, error) { return submissions(16, 100)(ctx, o, q) }
	return runSteps(
		step{shapeAlone + " large", submitLarge},
		step{shapeAlone + " batches", submitBatches},
		step{shapeBeside + " large", withNeighbor(ctx, o, q, submitLarge)},
		step{shapeBeside + " batches", withNeighbor(ctx, o, q, submitBatches)})
}

// withNeighbor runs a measurement while another tenant submits a job every second, and adds the
// median latency of those submissions to its figures.
func withNeighbor(
	ctx context.Context, o options, q queue, run func() (figures, error),
) func() (figures, error) {
	return func() (figures, error) {
		submit := func() error { return q.submit(ctx, sender{tenant: 1}, o.payload(0)) }
		neighborErr := submit()

		var took []float64
		var wg sync.WaitGroup
		running, stop := context.WithCancel(ctx)
		wg.Go(func() {
			for neighborErr == nil && client.Pause(running, time.Second) == nil {
				sent := time.Now()
				neighborErr = submit()
				took = append(took, time.Since(sent).Seconds())
			}
		})
		got, err := run()
		stop()
		wg.Wait()

		if err == nil && len(took) > 0 {
			got["neighbor"] = percentile(took, 50)
		}
		return got, errors.Join(err, neighborErr)
	}
}

// submitLatencies submits for a light tenant at an even pace for d, and returns seconds.
func submitLatencies(ctx context.Context, o options, q queue, d time.Duration) ([]float64, error) {
	o.documents = newDocuments(lightPayloadBytes)
	submit := func(ctx context.Context) error { return q.submit(ctx, sender{tenant: 1}, o.payload(0)) }
	if err := submit(ctx); err != nil { // opens the connection
		return nil, err
	}
	took, began := make([]float64, d/lightEvery), time.Now()
	return took, parallel(ctx, len(took), func(ctx context.Context, i int) error {
		if err := client.Pause(ctx, time.Until(began.Add(time.Duration(i)*lightEvery))); err != nil {
			return err
		}
		defer func(sent time.Time) { took[i] = time.Since(sent).Seconds() }(time.Now())
		return submit(ctx)
	})
}

// growth measures the CPU time per job that is submitted and run, with 64 callers for each cell.
func growth(ctx context.Context, o options, q queue) (figures, error) {
	f, ok := q.(*fairlead)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	o.time *= 3 // long enough to include the periodic work that depends on the number of tenants
	return load{f.cells * callers, len(f.tenants), f.server}.run(ctx, o, f)
}
