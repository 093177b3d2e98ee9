package users

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// setUpTimeout is generous, because it only needs to catch hangs.
const setUpTimeout = 5 * time.Minute

// The purposes of the API keys that belong to no tenant.
const (
	keyPlatform = "platform"
	keyWorker   = "worker"
	keyReadOnly = "read-only"
)

// api holds the admin's clients.
type api struct {
	tenants    rpc.TenantServiceClient
	keys       rpc.KeyServiceClient
	budgets    rpc.BudgetServiceClient
	cells      rpc.CellServiceClient
	placement  rpc.PlacementServiceClient
	migrations rpc.MigrationServiceClient
	deletions  rpc.DeletionServiceClient
	incidents  rpc.IncidentServiceClient
	plans      rpc.PlanServiceClient
	orgs       rpc.OrganizationServiceClient

	conn *client.Conn
}

func newAPI(c *client.Conn) api {
	return api{
		conn:       c,
		tenants:    rpc.NewTenantServiceClient(c.HTTP, c.URL, c.Options...),
		keys:       rpc.NewKeyServiceClient(c.HTTP, c.URL, c.Options...),
		budgets:    rpc.NewBudgetServiceClient(c.HTTP, c.URL, c.Options...),
		cells:      rpc.NewCellServiceClient(c.HTTP, c.URL, c.Options...),
		placement:  rpc.NewPlacementServiceClient(c.HTTP, c.URL, c.Options...),
		migrations: rpc.NewMigrationServiceClient(c.HTTP, c.URL, c.Options...),
		deletions:  rpc.NewDeletionServiceClient(c.HTTP, c.URL, c.Options...),
		incidents:  rpc.NewIncidentServiceClient(c.HTTP, c.URL, c.Options...),
		plans:      rpc.NewPlanServiceClient(c.HTTP, c.URL, c.Options...),
		orgs:       rpc.NewOrganizationServiceClient(c.HTTP, c.URL, c.Options...),
	}
}

// ask insists on a call of a generated client.
func ask[Request, Response any](
	ctx context.Context, method func(context.Context, *Request) (*Response,
		error), request *Request,
) (response *Response, err error) {
	err = insist(ctx, func(ctx context.Context) error {
		response, err = method(ctx, request)
		return err
	})
	return response, err
}

// ensure is ask for a call that creates or changes something, and whose response does not matter.
func ensure[Request, Response any](
	ctx context.Context, method func(context.Context, *Request) (*Response,
		error), request *Request,
) error {
	_, err := ask(ctx, method, request)
	if err != nil && !errors.Is(client.AsError(err), client.ErrAlreadyExists) {
		return fmt.Errorf("%T: %w", request, err)
	}
	return nil
}

func (r *run) setUp(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, setUpTimeout)
	defer stop()
	conn, err := client.Dial(r.cluster.Admin())
	if err != nil {
		return err
	}
	r.api = newAPI(conn)
	r.hookURL = r.cluster.Serve(http.HandlerFunc(r.receive))
	for _, c := range []cue{submitting, checkpointing, cancelling, returning} {
		r.cues[c] = make(chan struct{})
	}

	// The ledger must know of every migration.
	errs := []error{ensure(ctx, r.api.placement.SetAutopilot,
		&pb.SetAutopilotRequest{Mode: pb.AutopilotMode_AUTOPILOT_MODE_OFF})}
	for _, b := range r.plan.budgets {
		errs = append(errs, ensure(ctx, r.api.budgets.CreateBudget, &pb.CreateBudgetRequest{
			Id: b.Name, Limit: limitOf(b), Operations: map[string]int32{b.Operation: 1},
		}))
	}
	errs = append(errs,
		r.setUpBilling(ctx),
		r.createKey(ctx, keyWorker, "", pb.Scope_SCOPE_WORK),
		r.createKey(ctx, keyReadOnly, "", pb.Scope_SCOPE_READ),
		r.createKey(ctx, keyPlatform, "", pb.Scope_SCOPE_SUBMIT, pb.Scope_SCOPE_READ),
	)
	for _, t := range r.plan.tenants {
		errs = append(errs, r.createTenant(ctx, t))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}

	for _, t := range r.plan.tenants {
		r.index(t)
		for !r.drained(ctx, t) {
			if !sleep(ctx, pollEvery/10) {
				return fmt.Errorf("the gateway does not serve %s", t.Name)
			}
		}
	}
	return nil
}

func (r *run) index(t *tenant) {
	r.tenants[t.Name] = t
	for _, w := range t.waves {
		for _, orders := range [][]*order{w.orders, w.followers} {
			for _, o := range orders {
				r.orders[o.Name] = o
			}
		}
	}
}

func (r *run) createTenant(ctx context.Context, t *tenant) error {
	request := &pb.CreateTenantRequest{
		Id: t.Name, Weight: &t.Weight, RunningMax: int64(t.RunningMax),
		BacklogJobsMax: int64(t.BacklogMax), Placement: &pb.PlacementRules{Cell: t.Cell},
	}
	if t.StartRate > 0 {
		request.Starts = &pb.StartRate{Jobs: int64(t.StartRate), Per: durationpb.New(time.Second)}
	}
	if t.SubmitRate > 0 {
		request.Terms = map[string]int64{"submit_rate": int64(t.SubmitRate)}
	}
	if t.Quota > 0 {
		// The billing month must not end during the run.
		const halfMonth = 14 * 24 * time.Hour
		request.Quotas = []string{fmt.Sprintf("jobs=%d,per=month", t.Quota)}
		request.Terms = map[string]int64{"billing_day": int64(time.Now().Add(halfMonth).Day())}
	}
	if err := ensure(ctx, r.api.tenants.CreateTenant, request); err != nil {
		return err
	}

	if !t.ownKey {
		r.clients[t.Name] = r.clients[keyPlatform].ForTenant(t.Name)
		r.hasty[t.Name] = r.hasty[keyPlatform].ForTenant(t.Name)
		return nil
	}
	return r.createKey(ctx, t.Name, t.Name, pb.Scope_SCOPE_SUBMIT, pb.Scope_SCOPE_READ)
}

// createKey creates an API key and a client that uses it.
func (r *run) createKey(ctx context.Context, name, tenant string, scopes ...pb.Scope) error {
	created, err := ask(ctx, r.api.keys.CreateKey,
		&pb.CreateKeyRequest{Tenant: tenant, Scopes: scopes})
	if err != nil {
		return fmt.Errorf("creating the API key %s: %w", name, err)
	}
	r.keys[name] = client.Token(created.GetSecret())
	if r.clients[name], err = client.New(r.config(r.keys[name])); err != nil {
		return err
	}
	r.hasty[name], err = r.newHastyClient(r.keys[name])
	return err
}

// newHastyClient returns a client that makes one attempt of each call.
func (r *run) newHastyClient(key client.Token) (*client.Client, error) {
	cfg := r.config(key)
	cfg.AttemptsMax, cfg.RetryFor = 1, client.RetryForDefault
	return client.New(cfg)
}

func (r *run) config(key client.Token) client.Config {
	cfg := r.cluster.Admin()
	cfg.Token = key
	return cfg
}

func (r *run) close() {
	for _, c := range r.clients {
		c.Close()
	}
	for _, c := range r.hasty {
		c.Close()
	}
	if r.api.conn != nil {
		r.api.conn.Close()
	}
}
