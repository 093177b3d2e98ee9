package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// generator makes one kind of step.
type generator struct {
	name    string  // a procedure's path, or a description
	feature feature // seeds without it do not use the generator
	weight  int     // relative frequency; 1 for a plain read
	run     func(*step)
	// rejected is set if the procedure cannot succeed in this cluster.
	rejected bool
}

var generators = sync.OnceValue(func() []*generator {
	return slices.Concat(
		jobGenerators(), workerGenerators(), bulkGenerators(), batchGenerators(),
		scheduleGenerators(),
		planScheduleGenerators(),
		tenantGenerators(), planGenerators(), budgetGenerators(), keyGenerators(),
		migrationGenerators(), cellGenerators(), clusterGenerators(), backupGenerators(),
		searchGenerators(),
		monitoringGenerators(), faultGenerators(),
	)
})

// processProcedures are answered by the agent's process and not by a component of this cluster.
var processProcedures = map[string]bool{
	rpc.DebugServiceListAgentsProcedure:                              true,
	rpc.DebugServiceGetDumpProcedure:                                 true,
	"/grpc.health.v1.Health/Check":                                   true,
	"/grpc.health.v1.Health/Watch":                                   true,
	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      true,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": true,
}

// request returns a generator that sends one request. The request's type selects the procedure.
func request[Request proto.Message](f feature, weight int, build func(*step) Request) *generator {
	return script[Request](f, weight, func(s *step) { s.try(build(s)) })
}

// fixed returns a generator that always sends the same request.
func fixed[Request proto.Message](f feature, req Request) *generator {
	return request(f, 1, func(*step) Request { return proto.CloneOf(req) })
}

// script returns a generator for Request's procedure that makes its own calls.
func script[Request proto.Message](f feature, weight int, run func(*step)) *generator {
	var req Request
	return action(procedureOf(req).Path, f, weight, run)
}

// action returns a generator that belongs to no procedure.
func action(name string, f feature, weight int, run func(*step)) *generator {
	return &generator{name: name, feature: f, weight: weight, run: run}
}

func alwaysRejected(g *generator) *generator {
	g.rejected = true
	return g
}

// Generators draw names from small pools, so that steps collide.
var (
	tenantIDs       = []string{"acme", "globex", ownWorkersTenant, "umbrella"}
	organizationIDs = []string{"holding", "reseller"}
)

// initialTenants is the number of tenants that exist before the first step.
const initialTenants = 3

// step is a generator's input: a client for a random tenant and cell, and random choices.
type step struct {
	client
	*rand.Rand
	number int
}

func newStep(w *world, number int) *step {
	s := &step{Rand: rand.New(rand.NewPCG(w.seed, uint64(number)<<8|2)), number: number}
	s.client = client{
		world: w, name: fmt.Sprint("step ", number), cell: pick(s, cellNames...),
		// the first is twice as busy
		tenant: pick(s, append([]string{tenantIDs[0]}, tenantIDs...)...),
	}
	// Half of the steps aim at a migration in progress, because that is where features meet.
	n, aim, toSource := s.IntN(1<<16), s.chance(50), s.chance(40)
	if active := w.model.activeMigrations(); aim && len(active) > 0 {
		m := active[n%len(active)]
		s.tenant, s.cell = string(m.Tenant), string(m.Target)
		if toSource {
			s.cell = string(m.Source)
		}
	}
	return s
}

// try makes a call whose outcome matters only to the checks.
func (c client) try(requests ...proto.Message) { _, _ = c.call(requests...) }

func pick[T any](s *step, choices ...T) T { return choices[s.IntN(len(choices))] }

func (s *step) chance(percent int) bool { return s.IntN(100) < percent }

// sometimes is chance for a choice that belongs to a feature.
func (s *step) sometimes(f feature, percent int) bool { return s.chance(percent) && s.has(f) }

// seconds returns a duration from 1 s to most seconds.
func (s *step) seconds(most int) *durationpb.Duration {
	return durationpb.New(time.Duration(1+s.IntN(most)) * time.Second)
}

func (s *step) class() pb.Class { return pick(s, pb.Class_CLASS_INTERACTIVE, pb.Class_CLASS_BATCH) }

// jobID picks one of the tenant's latest jobs, or an id that does not exist.
func (s *step) jobID() string {
	back, ids := s.IntN(1+s.IntN(12)), s.model.jobIDs(s.tenant)
	if len(ids) == 0 {
		return "job_00000000000000000000000000"
	}
	return ids[len(ids)-1-back%len(ids)]
}
