package sdk

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// waitRig runs one case of waiting. The cases share a server and a worker, and each has a tenant.
type waitRig struct {
	*rig
	tenant string
	worker *driver
}

// startWaiters starts a worker that finds its API keys as under fairlead dev.
func (r *rig) startWaiters(lease float64) *driver {
	return startDriver(r.T, r.language, request{
		Do: "work", Waits: true, Slots: 32, Lease: lease,
		Env: map[string]string{"FAIRLEAD_DEV_DIR": r.server.Dir()},
	})
}

func (r *rig) forCase(t *testing.T, name string, worker *driver) *waitRig {
	tenant := strings.ReplaceAll(name, " ", "-")
	witness := r.server.Client("application").ForTenant(tenant)
	own := &rig{T: t, language: r.language, server: r.server, witness: witness}
	return &waitRig{rig: own, tenant: tenant, worker: worker}
}

// limit creates the case's tenant with the flags.
func (r *waitRig) limit(flags ...string) {
	r.operate(append([]string{"tenant", "create", r.tenant}, flags...)...)
}

func (r *rig) file() string { return filepath.Join(r.TempDir(), "file") }

// waiter submits a job that takes the steps, and has one attempt.
func (r *rig) waiter(steps ...waitStep) string {
	r.Helper()
	once := client.Job{Retry: client.RetryPolicy{AttemptsMax: 1}}
	return r.submitPlan(waitPlan{Steps: steps}, once)
}

func (r *rig) submitPlan(plan waitPlan, job client.Job) string {
	r.Helper()
	job.Operation, job.Payload = "waiter", client.JSON(plan)
	submitted, err := r.witness.Submit(r.Context(), job)
	must(r, err)
	return submitted.ID
}

// reports checks that the job succeeds with these results of its waits, and returns it.
func (r *rig) reports(id string, want ...waitReport) *fairleadv1.Job {
	r.Helper()
	j := r.reaches(id, "succeeded")
	var got []waitReport
	must(r, json.Unmarshal([]byte(j.GetResult().GetJson()), &got))
	if !slices.Equal(got, want) {
		r.Fatalf("the waits ended with %+v, want %+v", got, want)
	}
	return j
}

// failsWith checks that the job fails in its first attempt, with the text in its error.
func (r *rig) failsWith(id, text string) {
	r.Helper()
	j := r.reaches(id, "failed")
	if !strings.Contains(j.GetError(), text) || j.GetFailedAttempts() > 1 {
		r.Fatalf("want one failure with %q: %v", text, j)
	}
}

// waitsAfter waits until the job is in a wait after at least so many runs, and returns it.
func (r *rig) waitsAfter(id string, runs int32) (j *fairleadv1.Job) {
	r.Helper()
	harness.Eventually(r, patience, id+" waits", func() bool {
		j = r.get(id)
		waits := stateOf(j) == "delayed" && len(j.GetWaits()) > 0 && j.GetAttempt() >= runs
		return waits || client.Ended(j.GetState())
	})
	equal(r, "the state of "+j.String(), stateOf(j), "delayed")
	return j
}

func (r *rig) wake(id string) {
	r.Helper()
	_, err := r.witness.RunNow(r.Context(), id)
	must(r, err)
}

// times returns how often the job's handler has reported the state.
func (d *driver) times(id, state string) (n int) {
	for _, e := range d.printed() {
		if e == (event{ID: id, State: state}) {
			n++
		}
	}
	return n
}

// childrenOf returns a step with n children, some of which are equal, and its report.
func childrenOf(name string, n int) (waitStep, waitReport) {
	step, report := waitStep{Name: name, For: "children"}, waitReport{Succeeded: n}
	for i := range n {
		step.Children = append(step.Children, i/2)
		report.Payloads += i / 2
	}
	report.Results = 2 * report.Payloads
	return step, report
}

// createKey returns the secret of a new platform key.
func (r *rig) createKey(scopes []string) string {
	r.Helper()
	text := r.operate("key", "create", "--scope", strings.Join(scopes, ","), "-o", "json")
	var key struct{ Secret string }
	must(r, json.NewDecoder(strings.NewReader(text[strings.Index(text, "{"):])).Decode(&key))
	return key.Secret
}
