package sdk

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// forgivenFailureIsNotFinal has a job complete a step in its last attempt, which earns another.
func forgivenFailureIsNotFinal(r *rig) {
	var second atomic.Pointer[fairleadv1.Outcome]
	var failures atomic.Int32
	addr := r.proxy(func(c call) *answer {
		report := &fairleadv1.ReportRequest{}
		if c.procedure == "Report" && c.decode(c.body, report) == nil {
			for _, outcome := range report.GetOutcomes() {
				if outcome.GetFailure() != nil && failures.Add(1) == 2 {
					second.Store(outcome)
				}
			}
		}
		return c.forward()
	})
	id := r.submitDirectly(job{Operation: "draft", Attempts: 2})
	w := r.work(request{Addr: addr})
	r.reaches(id, "failed")
	equal(r, "the exit code", w.Terminate(patience), 0)

	calls := each(w.printed(), func(e event) string { return e.State })
	equal(r, "the hook's calls", strings.Join(calls, " "), "retry retry final")
	equal(r, "the usage", fmt.Sprint(second.Load().GetResources()), "map[tokens:0]")
	equal(r, "stepped", second.Load().GetStepped(), true)
	equal(r, "the progress", second.Load().GetProgress().GetFraction(), 0.5)
}

// provision runs a driver with a key that has only that scope, and a tenant that it must ignore.
func (r *rig) provision(do string) []event {
	r.Helper()
	token := r.operateForField("secret", "key", "create", "--scope", "provision")
	return r.do(request{Do: do, Token: token, Tenant: "acme"})
}

// operateForField runs a command as the operator, and returns one field of its JSON output.
func (r *rig) operateForField(field string, args ...string) string {
	r.Helper()
	_, object, _ := strings.Cut(r.operate(append(args, "-o", "json")...), "{")
	var fields map[string]any
	must(r, json.NewDecoder(strings.NewReader("{"+object)).Decode(&fields))
	return fmt.Sprint(fields[field])
}

func tenantIsCreated(r *rig, _ *featureWorker) {
	r.operate("plan", "create", "small")
	accepted(r, 0, r.provision("create_tenant"))
	equal(r, "the plan", r.operateForField("plan", "tenant", "get", "newco"), "small")
	equal(r, "a second call", r.provision("create_tenant")[0].Code, "already_exists")
}

// planIsChanged uses the tenant of [tenantIsCreated], whose row sorts first.
func planIsChanged(r *rig, _ *featureWorker) {
	r.operate("plan", "create", "large")
	accepted(r, 0, r.provision("set_plan"))
	equal(r, "the plan", r.operateForField("plan", "tenant", "get", "newco"), "large")
}
