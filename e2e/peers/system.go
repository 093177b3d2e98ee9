package main

import "context"

// The systems, as the table names them.
const (
	sysFairlead    = "Fairlead"
	sysCalls       = "Fairlead, plain calls"
	sysTenants     = "Fairlead, 64 tenants"
	sysClients     = "Fairlead, 64 clients"
	sysCluster     = "Fairlead cluster"
	sysUnpaced     = "Fairlead cluster, unpaced"
	sysCells       = "Fairlead, 4 cells"
	sysCrowd       = "Fairlead, 10,000 tenants"
	sysNATSCluster = "NATS cluster"
	sysNATSSecure  = "NATS cluster with TLS"
	sysEcho        = "Connect echo"
	sysBeanstalkd  = "beanstalkd"
	sysRiver       = "River"
	sysNATS        = "NATS"
	sysNATSNoSync  = "NATS without sync"
)

// operation names the jobs in every system.
const operation = "bench"

// queue is a running system with its client.
type queue interface {
	// submit returns once the jobs are accepted. It is safe for concurrent use.
	submit(ctx context.Context, from sender, payloads ...[]byte) error
	// work runs and acknowledges jobs until ctx ends. Its error after that is ignored.
	work(ctx context.Context, slots int, handle func(payload []byte)) error
}

// sender says who submits. Tenant 0 is the busy one; the others are quiet.
type sender struct{ caller, tenant int }

func startSystem(ctx context.Context, o options, s *server, name string) (queue, error) {
	switch name {
	case sysEcho:
		return startEcho(ctx, s)
	case sysBeanstalkd:
		return startBeanstalkd(ctx, s)
	case sysRiver:
		return startRiver(ctx, s)
	case sysNATS, sysNATSNoSync:
		return startNATS(ctx, s, name == sysNATS)
	case sysNATSCluster:
		return startNATSCluster(ctx, s, natsSecurity{})
	case sysNATSSecure:
		security, err := newNATSSecurity(s.dir)
		if err != nil {
			return nil, err
		}
		return startNATSCluster(ctx, s, security)
	case sysCluster:
		return startCluster(ctx, o, s, 1, callers)
	case sysUnpaced:
		o.cellEnv = []string{"FAIRLEAD_AGENT_LIMITS_LIGHT_LATENCY=1m"}
		return startCluster(ctx, o, s, 1, callers)
	case sysCells:
		return startCluster(ctx, o, s, growthCells, growthCells*callers)
	case sysCrowd:
		return startCluster(ctx, o, s, 1, growthTenants)
	default:
		return startFairlead(ctx, o, s, name)
	}
}
