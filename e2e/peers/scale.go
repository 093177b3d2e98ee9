package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// restTime is enough for a server to finish a snapshot, and to give back the memory of its garbage.
const restTime = 10 * time.Second

// waitingJobs measures what a large backlog costs: memory, disk, others' waits and a restart.
func waitingJobs(ctx context.Context, o options, q queue) (figures, error) {
	f, ok := q.(*fairlead)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	emptyMemory, emptyDisk, err := f.server.usage()
	if err != nil {
		return nil, err
	}
	unserved := *f
	unserved.operation = "unserved"
	var p99 [2]float64
	for i, more := range []int{o.waiting / 100, o.waiting - o.waiting/100} {
		if err := fill(ctx, o, &unserved, more); err != nil {
			return nil, err
		}
		waits, err := starts(ctx, o, f)
		if err != nil {
			return nil, err
		}
		p99[i] = waits["p99"]
	}
	memory, disk, err := f.server.usage()
	if err != nil {
		return nil, err
	}
	took, err := f.restart(ctx, o.waiting)
	if err != nil {
		return nil, err
	}
	time.Sleep(restTime)
	_, diskAtRest, err := f.server.usage()
	if err != nil {
		return nil, err
	}
	tookAtRest, err := f.restart(ctx, o.waiting+1)
	if err != nil {
		return nil, err
	}
	jobs := float64(o.waiting)
	return figures{
		"memory": (memory - emptyMemory) / jobs, "disk": (disk - emptyDisk) / jobs,
		"restart": took.Seconds(), "p99 of few": p99[0], "p99": p99[1],
		"disk at rest": (diskAtRest - emptyDisk) / jobs, "restart at rest": tookAtRest.Seconds(),
	}, nil
}

// idleTenants measures what tenants without jobs cost: memory and a restart.
func idleTenants(ctx context.Context, o options, q queue) (figures, error) {
	f, ok := q.(*fairlead)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	conn, err := client.Dial(f.config("admin"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	service := fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
	err = parallel(ctx, callers, func(ctx context.Context, caller int) (err error) {
		for i := len(f.tenants) + caller; i < o.tenants && err == nil; i += callers {
			_, err = service.CreateTenant(ctx, &fairleadv1.CreateTenantRequest{Id: tenantName(i)})
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	memory, _, err := f.server.usage()
	if err != nil {
		return nil, err
	}
	time.Sleep(restTime)
	atRest, _, err := f.server.usage()
	if err != nil {
		return nil, err
	}
	took, err := f.restart(ctx, 0)
	if err != nil {
		return nil, err
	}
	restarted, _, err := f.server.usage()
	return figures{
		"memory": memory, "at rest": atRest, "restart": took.Seconds(), "restarted": restarted,
	}, err
}

// restart kills the server, and returns the time from the next start to the first accepted job.
// The jobs that were waiting must still be there.
func (f *fairlead) restart(ctx context.Context, waiting int) (time.Duration, error) {
	f.server.stop()
	began := time.Now()
	if err := f.launch(ctx); err != nil {
		return 0, err
	}
	if err := f.submit(ctx, sender{tenant: 1}, f.options.payload(0)); err != nil {
		return 0, err
	}
	took := time.Since(began)
	ready, err := f.readyJobs(ctx)
	if err == nil && ready != waiting+1 {
		err = fmt.Errorf("%d jobs wait after the restart, want %d", ready, waiting+1)
	}
	return took, err
}
