package world

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/controlserver"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// world is one run of a scenario: a cluster, its users, and the model that watches them.
type world struct {
	scenario
	// alive ends with the run, which the first violation cuts short.
	alive context.Context //nolint:containedctx // every goroutine of the run depends on it
	end   context.CancelFunc
	tasks sync.WaitGroup

	net        *network
	nodes      map[string]*node
	commitTime time.Duration // of the cells' logs
	masterKeys masterKeys
	keys       struct{ admin, application, worker string } // API keys
	backups    backups
	target     memoryTarget
	records    *recordStore // nil without the feature costRecords
	faults     faults
	stepsDone  atomic.Bool

	model     *model
	ledger    ledger // of a lifecycle
	history   *history
	violation atomic.Pointer[violation]
}

// violation is a broken invariant.
type violation struct{ invariant, detail string }

// fail reports a violation and ends the run. The invariant is a constant sentence: the shrinker
// uses it to recognize the same failure.
func (w *world) fail(invariant, format string, args ...any) {
	v := &violation{invariant, fmt.Sprintf(format, args...)}
	if w.alive.Err() == nil && w.violation.CompareAndSwap(nil, v) {
		w.history.addf("VIOLATED", "%s: %s", v.invariant, v.detail)
		w.end()
	}
}

// runWorld runs a scenario in the caller's synctest bubble, and returns the finished world.
func runWorld(ctx context.Context, s scenario) *world {
	if s.lifecycle {
		return runLifecycle(ctx, s)
	}

	return runInstalled(ctx, s, func(o operator) {
		o.startWorkers()
		o.runSteps()
		o.stepsDone.Store(true)
		o.recoverCluster()
		o.maintainCluster()
		o.verifyService()
		o.await("a cell that its claimant has left is a spare again", o.checkClaims)
		if o.has(costRecords) {
			o.await(billInvariant, o.checkBill)
		}
		if o.has(backupTarget) {
			o.await("scheduled backups continue", o.checkBackups)
		}
	})
}

// runInstalled installs a cluster, and ends it when use returns.
func runInstalled(ctx context.Context, s scenario, use func(operator)) *world {
	w := &world{
		scenario: s, nodes: map[string]*node{}, commitTime: time.Millisecond,
		target:  memoryTarget{files: map[string][]byte{}},
		history: &history{began: time.Now(), succeeded: map[string]int{}},
	}
	w.alive, w.end = context.WithCancel(ctx)
	removeRecords := w.openRecords()
	defer removeRecords()
	defer w.tasks.Wait()
	defer w.end()
	w.net = &network{
		world: w, rand: rand.New(rand.NewPCG(s.seed, 1)),
		hosts: map[string]*host{}, cuts: map[string]int{},
	}
	w.model, w.masterKeys.enabled = newModel(w), w.has(encryption)
	if w.has(slowDisks) {
		w.commitTime = 40 * time.Millisecond
	}
	w.addNode(wire.RoleControl, controlName, bootControl)
	w.addNode(wire.RoleGateway, gatewayName, bootGateway)
	for _, name := range w.cellNames() {
		w.addNode(wire.RoleCell, name, bootCell)
	}

	o := operator{client{world: w, name: "operator"}}
	o.install()
	use(o)
	return w
}

// runSteps starts each step at its time, and waits for all steps and their faults to end.
func (w *world) runSteps() {
	var steps sync.WaitGroup
	defer steps.Wait()
	began := time.Now()
	for _, p := range w.steps {
		if !pause(w.alive, time.Until(began.Add(p.at))) {
			return
		}
		s := newStep(w, p.number)
		steps.Go(func() { p.generator.run(s) })
	}
}

// install starts the cluster and creates the scenario's initial resources.
func (o operator) install() {
	o.nodes[controlName].start()
	admin := controlserver.NewSecret()
	hash := admin.Hash()
	o.keys.admin = admin.Reveal()
	registry := rpc.NewRegistryServiceClient(o.nodes[controlName].running.dial(controlName))
	_, err := registry.Bootstrap(o.alive, &pb.BootstrapRequest{AdminKeyHash: hash[:]})
	if err != nil {
		o.fail("the cluster can be installed", "bootstrap: %v", err)
	}
	o.nodes[gatewayName].start()
	pause(o.alive, 200*time.Millisecond)

	o = operator{o.quietly()}
	o.mustCall(&pb.SetFeatureLevelRequest{Level: int32(command.FeatureLevelMax())})
	for _, name := range o.cellNames() {
		o.mustCall(o.newCell(name))
		o.nodes[name].start()
	}
	createKey := func(scopes ...pb.Scope) string {
		resp, _ := o.mustCall(&pb.CreateKeyRequest{Scopes: scopes}).(*pb.CreateKeyResponse)
		return resp.GetSecret()
	}
	o.keys.application = createKey(pb.Scope_SCOPE_SUBMIT, pb.Scope_SCOPE_READ)
	o.keys.worker = createKey(pb.Scope_SCOPE_WORK)
	o.mustCall(&pb.CreateOrganizationRequest{Id: organizationIDs[0]})
	if o.has(budgets) {
		o.mustCall(newBudget(heldBudget, 4))
		o.mustCall(newBudget(rateBudget, 4))
	}
	pause(o.alive, time.Second)
	o.saveBackup("")
	for i, id := range tenantIDs[:initialTenants] {
		if o.empty {
			break
		}
		o.mustCall(newStep(o.world, -i).newTenant(id))
	}
	o.saveBackup("")
}

// mustCall makes a call that must succeed.
func (o operator) mustCall(request proto.Message) proto.Message {
	resp, err := o.call(request)
	if err != nil {
		o.fail("a required call succeeds", "%T: %v", request, err)
	}
	return resp
}
