package users

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// healthEvery is how often the operator reads the health summary.
const healthEvery = 3 * time.Second

// operate carries out an incident that is not a fault of the cluster's machines.
func (r *run) operate(ctx context.Context, in incident) {
	if !r.sleepUntil(ctx, in.at) {
		return
	}
	switch in.action {
	case killWorker:
		r.crew.current[in.worker].Load().kill(workerRecovery)
	case deploy:
		r.crew.current[in.worker].Load().deploy()
	case cutWorker:
		r.crew.current[in.worker].Load().cutOff(func() { sleep(ctx, leaseDuration+in.length) })
	case rollOut:
		r.rollOut(ctx)
	case move, moveBack, moveAborted, evacuate:
		if !r.migrate(ctx, in) {
			return
		}
	case pause, reject:
		r.pause(ctx, in)
	case halt:
		r.halt(ctx, in)
	case offboard:
		r.offboard(ctx, in.tenant)
	case breakMachine:
	}
	r.Count(string(in.action))
}

func (r *run) pause(ctx context.Context, in incident) {
	name, p := in.tenant.Name, ledger.Pause{Rejects: in.action == reject}
	p.Set = r.record(func() error {
		return ensure(ctx, r.api.tenants.PauseTenant,
			&pb.PauseTenantRequest{Id: name, Refuse: p.Rejects})
	})
	sleep(ctx, in.length)
	p.Lifted = r.record(func() error {
		return ensure(ctx, r.api.tenants.ResumeTenant, &pb.ResumeTenantRequest{Id: name, All: true})
	})
	r.Update(func(h *ledger.History) { h.Tenants[name].Pauses = append(h.Tenants[name].Pauses, p) })
}

// halt pauses the operation that the incident's tenant uses.
func (r *run) halt(ctx context.Context, in incident) {
	p := ledger.Pause{Operation: in.tenant.operation()}
	p.Set = r.record(func() error {
		return ensure(ctx, r.api.tenants.PauseOperation,
			&pb.PauseOperationRequest{Operation: p.Operation})
	})
	sleep(ctx, in.length)
	p.Lifted = r.record(func() error {
		return ensure(ctx, r.api.tenants.ResumeOperation,
			&pb.ResumeOperationRequest{Operation: p.Operation})
	})
	r.Update(func(h *ledger.History) {
		for name, t := range h.Tenants {
			if r.tenants[name].operation() == p.Operation {
				t.Pauses = append(t.Pauses, p)
			}
		}
	})
}

func (r *run) offboard(ctx context.Context, t *tenant) {
	deletion := r.record(func() error {
		return ensure(ctx, r.api.deletions.DeleteTenant, &pb.DeleteTenantRequest{Id: t.Name})
	})
	r.Update(func(h *ledger.History) { h.Tenants[t.Name].Deletion = &deletion })

	for sleep(ctx, pollEvery) {
		receipt, _ := ask(ctx, r.api.deletions.GetDeletion, &pb.GetDeletionRequest{Id: t.Name})
		if receipt.GetDeletion().GetFinishTime() != nil {
			r.Update(func(h *ledger.History) { h.Tenants[t.Name].Purged = true })
			return
		}
	}
}

// watchHealth reads the health summary until the context ends.
func (r *run) watchHealth(ctx context.Context) {
	for sleep(ctx, healthEvery) {
		report := ledger.Report{Begin: r.Now()}
		problems, err := r.problems(ctx)
		if err != nil {
			continue
		}

		report.End = r.Now()
		for _, p := range problems {
			kind := string(stateOf(p.GetKind().String(), "PROBLEM_KIND_"))
			report.Problems = append(report.Problems, ledger.Problem{Kind: kind, Names: namesIn(p)})
		}
		r.Update(func(h *ledger.History) { h.Reports = append(h.Reports, report) })
	}
}

func namesIn(p *pb.Problem) []string {
	names := []string{p.GetName()}
	for _, s := range p.GetSubjects() {
		names = append(names, s.GetTenant(), s.GetOperation(), s.GetBudgetId(), s.GetCell())
	}
	return names
}

// problems returns the summary's problems, and those that it has no space for.
func (r *run) problems(ctx context.Context) ([]*pb.Problem, error) {
	ctx, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	overview, err := r.api.incidents.GetOverview(ctx, &pb.GetOverviewRequest{})
	if err != nil {
		return nil, err
	}
	problems := overview.GetHealth().GetProblems()
	if len(problems) == 0 {
		return nil, nil
	}

	const pageSizeMax = 500
	list, _ := r.api.incidents.ListProblems(ctx, &pb.ListProblemsRequest{PageSize: pageSizeMax})
	return append(problems, list.GetProblems()...), nil
}

// revoke creates an API key, uses it and revokes it. It tries it again once the gateway must know.
func (r *run) revoke(ctx context.Context) {
	created, err := ask(ctx, r.api.keys.CreateKey,
		&pb.CreateKeyRequest{
			Tenant: r.plan.tenants[0].Name, Scopes: []pb.Scope{pb.Scope_SCOPE_READ},
		})
	if err != nil {
		return
	}
	c, err := client.New(r.config(client.Token(created.GetSecret())))
	must(err)
	defer c.Close()
	sleep(ctx, pollEvery)
	_, _ = c.Count(ctx, client.Filter{}) // lets the gateway cache the key

	err = ensure(ctx, r.api.keys.RevokeKey, &pb.RevokeKeyRequest{Id: created.GetKey().GetId()})
	if err == nil && sleep(ctx, Length) {
		r.probe(ledger.Private, "counting jobs with a revoked API key",
			leakOf(c.Count(ctx, client.Filter{})))
	}
}

// The customer whose plan the billing service changes. It submits no jobs.
const (
	billedTenant       = "billed"
	billedOrganization = "confidential-holding"
)

func billingPlans() map[string]map[string]string {
	return map[string]map[string]string{
		"free":       {"running_max": "2", "limit": "0.5"},
		"standard":   {"weight": "4"},
		"enterprise": {"weight": "16", "reservation.batch": "4"},
	}
}

func (r *run) setUpBilling(ctx context.Context) error {
	var errs []error
	for id, settings := range billingPlans() {
		errs = append(errs,
			ensure(ctx, r.api.plans.CreatePlan, &pb.CreatePlanRequest{Id: id, Settings: settings}))
	}
	return errors.Join(append(errs,
		ensure(ctx, r.api.orgs.CreateOrganization,
			&pb.CreateOrganizationRequest{Id: billedOrganization, Limit: 3}),
		ensure(ctx, r.api.tenants.CreateTenant, &pb.CreateTenantRequest{
			Id: billedTenant, Organization: billedOrganization, Placement: &pb.PlacementRules{
				Cell: CellA,
			},
		}),
	)...)
}

// bill is a billing service that tries every plan, with an API key that may see nothing else.
func (r *run) bill(ctx context.Context) {
	created, err := ask(ctx, r.api.keys.CreateKey,
		&pb.CreateKeyRequest{Scopes: []pb.Scope{pb.Scope_SCOPE_PROVISION}})
	if err != nil {
		return // releases before 0.9.0 lack the scope
	}
	c, err := client.New(r.config(client.Token(created.GetSecret())))
	must(err)
	defer c.Close()

	for plan := range billingPlans() {
		if !sleep(ctx, pollEvery) {
			return
		}
		leak := ""
		err := c.Tenants().SetPlan(ctx, billedTenant, plan)
		if err != nil && strings.Contains(err.Error(), billedOrganization) {
			leak = err.Error()
		}
		r.probe(ledger.Discreet, "setting the plan "+plan+" with the scope provision", leak)
	}
}
