package sdk

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// featureChecks maps each row of the manual's feature table to its check. w is a worker with
// [worker.OperationsMax] operations that was configured only by its environment.
func featureChecks() map[string]func(r *rig, w *featureWorker) {
	return map[string]func(*rig, *featureWorker){
		"Typed operations with defaults": operationIsShared,
		"Last attempt":                   lastAttemptIsKnown,
		"Middleware":                     middlewareWrapsHandlers,
		"Failure hook":                   failureHookKnowsTheFinalFailure,
		"Outbox":                         outboxRowHasTheJob,
		"Schedules":                      scheduleIsDeclared,
		"Cancel a batch":                 batchIsCancelledAndDeleted,
		"Child jobs":                     retriedParentAddsOneChild,
		"Task logger":                    logsAreKept,
		"Run now":                        delayedJobRunsNow,
		"Unique jobs":                    uniqueJobsAreKeptOrReplaced,
		"Verify webhooks":                webhookIsVerified,
		"Create a tenant":                tenantIsCreated,
		"Set a tenant's plan":            planIsChanged,
		"Job batches":                    batchIsClosed,
		"Tests without a server":         handlerRunsAlone,
		"Settings":                       settingsNameAProxy,
		"Health probes":                  probesAnswer,
	}
}

// TestFeatureTable requires a check for each row, and that each driver uses the API that the row
// names.
func TestFeatureTable(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		must(t, err)
		return string(text)
	}
	_, table, _ := strings.Cut(read(checkout(t, "docs/develop/sdks.md")), "| Feature |")
	table, _, _ = strings.Cut(table, "\n\n")
	var features []string
	for _, row := range strings.Split(strings.TrimSpace(table), "\n")[2:] {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		features = append(features, cells[0])
		drivers := []string{"godriver_test.go", "drivers/driver.py", "drivers/driver.mjs"}
		equal(t, "the columns of "+cells[0], len(cells), 1+len(drivers))
		for i, driver := range drivers {
			name, isAPI := strings.CutPrefix(cells[1+i], "`")
			name = strings.TrimSuffix(name, "`")
			if !isAPI {
				equal(t, "a feature without an API", name, "Automatic")
			} else if !strings.Contains(read(driver), name) {
				t.Errorf("%s does not use %s", driver, name)
			}
		}
	}
	equal(t, "the rows", fmt.Sprint(slices.Sorted(slices.Values(features))),
		fmt.Sprint(slices.Sorted(maps.Keys(featureChecks()))))
}

type featureWorker struct {
	*driver
	health string
}

// featuresWork runs the checks with one server and one worker, and then stops the worker.
func featuresWork(r *rig) {
	port, err := launch.FreePort()
	must(r, err)
	health := "127.0.0.1:" + strconv.Itoa(port)
	offers := worker.OperationsMax - len(handlers(request{}).Operations())
	w := &featureWorker{health: health, driver: startDriver(r.T, r.language, request{
		Do: "work", Offers: offers, Env: map[string]string{
			"FAIRLEAD_DEV_DIR": r.server.Dir(), "FAIRLEAD_WORKER_HEALTH_LISTEN": health,
		},
		ChildAddr: r.server.Addr(), ChildToken: r.key("acme"),
	})}
	r.reaches(r.submitDirectly(job{Operation: "op" + strconv.Itoa(offers-1)}), "succeeded")
	checks := featureChecks()
	for _, feature := range slices.Sorted(maps.Keys(checks)) {
		r.Log(feature)
		checks[feature](r, w)
	}
	held, open := r.gated("hold")
	id := r.submitDirectly(held)
	w.await(id, "started")
	must(r, w.Signal(syscall.SIGTERM))
	w.awaitProbe(r, "/-/ready", http.StatusServiceUnavailable)
	w.awaitProbe(r, "/-/health", http.StatusOK)
	open()
	r.reaches(id, "succeeded")
}

// submitDirectly saves the start of a driver.
func (r *rig) submitDirectly(j job) string {
	r.Helper()
	s, err := r.witness.Submit(r.Context(), j.native())
	must(r, err)
	return s.ID
}

// jobOptions is a job or its specification.
type jobOptions interface {
	GetClass() fairleadv1.Class
	GetRetry() *fairleadv1.RetryPolicy
}

// definedSpec checks the defaults of [defined].
func definedSpec(r *rig, j jobOptions) {
	r.Helper()
	equal(r, "the class", j.GetClass(), fairleadv1.Class_CLASS_BATCH)
	equal(r, "the attempts", j.GetRetry().GetAttemptsMax(), 2)
}

func operationIsShared(r *rig, _ *featureWorker) {
	req := request{Do: "define", Env: map[string]string{"FAIRLEAD_DEV_DIR": r.server.Dir()}}
	j := r.reaches(accepted(r, 1, startDriver(r.T, r.language, req).finish())[0], "succeeded")
	definedSpec(r, j)
	equal(r, "the timeout", j.GetExecutionTimeout().AsDuration(), defined.ExecutionTimeout)
	equal(r, "failures before the last attempt", j.GetFailedAttempts(), 1)
	result, err := defined.Result(j)
	must(r, err)
	equal(r, "the result", result, 42)
}

func lastAttemptIsKnown(r *rig, _ *featureWorker) {
	r.reaches(r.submitDirectly(job{Operation: "defined", JSON: "1", Attempts: 1}), "succeeded")
}

// middlewareWrapsHandlers also checks that a wrapped fatal error is recognized.
func middlewareWrapsHandlers(r *rig, w *featureWorker) {
	id := r.submitDirectly(job{Operation: "doomed", JSON: "true"})
	w.await(id, "middleware")
	equal(r, "failed attempts", r.reaches(id, "failed").GetFailedAttempts(), 1)
}

func failureHookKnowsTheFinalFailure(r *rig, w *featureWorker) {
	id := r.submitDirectly(job{Operation: "doomed", JSON: "false", Attempts: 2})
	w.await(id, "retry")
	w.await(id, "final")
	if text := r.reaches(id, "failed").GetError(); !strings.Contains(text, "out of paper") {
		r.Errorf("the error has lost its cause: %s", text)
	}
}

func outboxRowHasTheJob(r *rig, _ *featureWorker) {
	var row []string
	must(r, json.Unmarshal([]byte(r.do(request{Do: "outbox"})[0].Text), &row))
	equal(r, "the columns", fmt.Sprint(row[1:4]), "[acme defined 41]")
	options := &fairleadv1.JobSpec{}
	must(r, protojson.Unmarshal([]byte(row[4]), options))
	definedSpec(r, options)

	for _, j := range []job{
		{
			Operation: "echo", JSON: "1", Sequence: "order-7", KeepLog: true,
			Webhook: testWebhook("http://127.0.0.1/"),
		},
		{
			Operation: "echo", JSON: "1", UniqueKey: "order-7", UniquePolicy: "replace",
			Delay: 5, DelayMax: 60,
		},
	} {
		must(r, json.Unmarshal([]byte(r.do(request{Do: "outbox", Jobs: []job{j}})[0].Text), &row))
		must(r, protojson.Unmarshal([]byte(row[4]), options))
		hook := options.GetCallback()
		got := job{
			Operation: row[2], JSON: row[3], Sequence: options.GetSequence(),
			KeepLog: options.GetKeepLog(), UniqueKey: options.GetUniqueKey(),
			Delay:    options.GetDelay().AsDuration().Seconds(),
			DelayMax: options.GetDelayMax().AsDuration().Seconds(),
		}
		if hook != nil {
			got.Webhook = []string{
				hook.GetUrl(), hook.GetSecret(), hook.GetSecondSecret(), hook.GetAuthorization(),
			}
		}
		if options.GetUniquePolicy() == fairleadv1.UniquePolicy_UNIQUE_POLICY_REPLACE {
			got.UniquePolicy = "replace"
		}
		equal(r, "the row", fmt.Sprintf("%+v", got), fmt.Sprintf("%+v", j))
	}
}

// scheduleIsDeclared updates a paused schedule. Its end is a day on which the clocks change.
func scheduleIsDeclared(r *rig, _ *featureWorker) {
	_, err := r.witness.CreateSchedule(r.Context(),
		client.Schedule{
			ID: "nightly", Cron: "0 2 * * *",
			Job: client.Job{Operation: "old", Class: defined.Class},
		})
	must(r, err)
	_, err = r.witness.PauseSchedule(r.Context(), "nightly")
	must(r, err)
	accepted(r, 0, r.do(request{Do: "schedule"}))
	s, err := r.witness.GetSchedule(r.Context(), "nightly")
	must(r, err)
	equal(r, "the times", s.GetSpec().GetCron(), "@every 2w on mon,thu at 09:00")
	equal(r, "the end", s.GetSpec().GetEndTime().AsTime(), scheduleEnd)
	equal(r, "paused", s.GetPaused(), true)
	definedSpec(r, s.GetSpec().GetJob())
	must(r, r.witness.DeleteSchedule(r.Context(), "nightly"))

	fired := job{Operation: "context", Sequence: "größe", Labels: map[string]string{
		"fairlead.fire-time": scheduleEnd.Format(time.RFC3339),
	}}
	equal(r, "what the handler saw",
		r.reaches(r.submitDirectly(fired), "succeeded").GetResult().GetJson(),
		fmt.Sprintf(`["größe",%d]`, scheduleEnd.Unix()))
}

// scheduleEnd is the last second of 29 March 2037 in Berlin.
var scheduleEnd = time.Date(2037, time.March, 29, 21, 59, 59, 0, time.UTC)

func batchIsClosed(r *rig, _ *featureWorker) {
	count := func() int64 {
		n, err := r.witness.Count(r.Context(), client.Filter{Operation: "defined"})
		must(r, err)
		return n
	}
	before := count()
	accepted(r, 0, r.do(request{Do: "group"}))
	_, err := r.witness.GetBatch(r.Context(), "import")
	must(r, err)
	equal(r, "follow-up jobs", count()-before, 1)
}

func handlerRunsAlone(r *rig, _ *featureWorker) {
	equal(r, "the outcome", r.do(request{Do: "rehearse"})[0], event{Result: "42"})
}

// settingsNameAProxy uses a server name that only the test's proxy knows.
func settingsNameAProxy(r *rig, _ *featureWorker) {
	var named atomic.Bool
	proxy := r.proxy(func(c call) *answer {
		named.Store(c.Host == "jobs.invalid")
		c.Host = strings.TrimPrefix(r.server.Addr(), "http://")
		return c.forward()
	})
	req := request{Do: "submit", Jobs: numbered(1), Env: map[string]string{
		"FAIRLEAD_ADDR": "http://jobs.invalid", "FAIRLEAD_TOKEN": r.key("acme"),
		"FAIRLEAD_ALLOW_PLAIN": "true", "HTTP_PROXY": proxy, "http_proxy": proxy,
		"NO_PROXY": "", "no_proxy": "",
	}}
	r.get(accepted(r, 1, startDriver(r.T, r.language, req).finish())[0])
	equal(r, "the proxy was asked for the server", named.Load(), true)
}

func probesAnswer(r *rig, w *featureWorker) {
	w.awaitProbe(r, "/-/health", http.StatusOK)
	w.awaitProbe(r, "/-/ready", http.StatusOK)
}

func (w *featureWorker) awaitProbe(r *rig, path string, status int) {
	r.Helper()
	harness.Eventually(r, patience, fmt.Sprint(path, " answers ", status), func() bool {
		req, err := http.NewRequestWithContext(r.Context(), http.MethodGet,
			"http://"+w.health+path, nil)
		must(r, err)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return resp.StatusCode == status
	})
}
