package compat

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

var record = flag.Bool("record", false, "rewrite the fixtures with the released binary")

// object is a message in JSON.
type object = map[string]any

// user calls a server's public API.
type user struct {
	t    *testing.T
	addr string
	cell string // whose jobs the worker leases, where there are several
	http *http.Client
	rec  recording
}

func newUser(t *testing.T, addr, caFile string, keys func(string) client.Config,
	names ...string,
) *user {
	t.Helper()
	pool := x509.NewCertPool()
	if caFile != "" {
		ca, err := os.ReadFile(caFile)
		if err != nil || !pool.AppendCertsFromPEM(ca) {
			t.Fatal("the authority's certificate cannot be used:", err)
		}
	}
	u := &user{
		t: t, addr: addr,
		rec: recording{Release: harness.ReleasedCommit, Keys: map[string]string{}},
	}
	u.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{
		RootCAs:    pool,
		MinVersion: tls.VersionTLS13,
	}}}
	t.Cleanup(u.http.CloseIdleConnections)
	for _, name := range names {
		u.rec.Keys[name] = string(keys(name).Token)
	}
	return u
}

// call calls a procedure, such as JobService/GetJob, with an API key.
func (u *user) call(key, call string, body object) (int, json.RawMessage) {
	u.t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		u.t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(u.t.Context(), http.MethodPost,
		u.addr+"/fairlead.v1."+call, bytes.NewReader(text))
	if err != nil {
		u.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+u.rec.Keys[key])
	if u.cell != "" && key == "worker" {
		req.Header.Set("Fairlead-Cell", u.cell)
	}
	resp, err := u.http.Do(req)
	if err != nil {
		u.t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		u.t.Fatal(err)
	}
	return resp.StatusCode, answer
}

// do makes a call that has to succeed.
func (u *user) do(key, call string, body object) object {
	u.t.Helper()
	status, text := u.call(key, call, body)
	var answer object
	if err := json.Unmarshal(text, &answer); err != nil || status != http.StatusOK {
		u.t.Fatalf("%s: %d %s", call, status, text)
	}
	return answer
}

// ask records a cell's response, or the control plane's if no cell is given.
func (u *user) ask(cellName, key, call string, body object) {
	u.t.Helper()
	status, answer := u.call(key, call, body)
	text, err := json.Marshal(body)
	if err != nil {
		u.t.Fatal(err)
	}
	u.rec.Asked = append(u.rec.Asked,
		recordedCall{
			Key: key, Cell: cellName, Call: call, Body: text, Status: status, Answer: answer,
		})
}

func (u *user) submit(key, operation string, more object) string {
	u.t.Helper()
	job := object{"operation": operation, "retention": "2592000s"}
	maps.Copy(job, more)
	id, _ := u.do(key, "JobService/Submit", object{"job": job})["jobId"].(string)
	return id
}

// poll requests a job like a newly started worker process.
func (u *user) poll(operation, duration, wait string) []any {
	u.t.Helper()
	leases, _ := u.do("worker", "WorkerService/Lease", object{
		"worker": "recorder", "session": rand.Text(), "sequence": 1,
		"operations": []string{operation}, "slots": 1, "maxJobs": 1,
		"leaseDuration": duration, "wait": wait,
	})["leases"].([]any)
	return leases
}

// lease takes one job of an operation, and returns its token.
func (u *user) lease(operation, duration string) (id, token string) {
	u.t.Helper()
	for range 20 {
		leases := u.poll(operation, duration, "10s")
		if len(leases) > 0 {
			l, _ := leases[0].(object)
			id, _ = l["jobId"].(string)
			token, _ = l["token"].(string)
			return id, token
		}
	}
	u.t.Fatalf("no job of %s is leased", operation)
	return "", ""
}

// finish leases the next job of an operation and reports an outcome.
func (u *user) finish(operation string, outcome object) string {
	u.t.Helper()
	id, token := u.lease(operation, "60s")
	body := object{
		"jobId": id, "token": token, "runTime": "0.250s",
		"resources": object{"cpu_ms": 12.5},
	}
	maps.Copy(body, outcome)
	u.do("worker", "WorkerService/Report", object{"outcomes": []any{body}})
	return id
}

func (u *user) state(key, id, want string) {
	u.t.Helper()
	harness.Eventually(u.t, time.Minute, id+" is "+want, func() bool {
		job, _ := u.do(key, "JobService/GetJob", object{"jobId": id})["job"].(object)
		return job["state"] == "JOB_STATE_"+want
	})
}

// spec has every field that a submission may have.
func spec() object {
	return object{
		"class":          "CLASS_BATCH",
		"payload":        object{"json": `{"order": 9007199254740993, "tags": ["a","é"]}`},
		"idempotencyKey": "order-16", "priority": 30,
		"notBefore":        time.Now().Add(300 * 24 * time.Hour).UTC().Format(time.RFC3339),
		"deadline":         time.Now().Add(320 * 24 * time.Hour).UTC().Format(time.RFC3339),
		"executionTimeout": "90s", "cost": "1500000",
		"retry":           object{"attemptsMax": 7, "delayMin": "2s", "delayMax": "600s"},
		"labels":          object{"campaign": "spring", "team": "billing"},
		"traceparent":     "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
		"concurrencyKeys": []any{object{"key": "account-17", "max": "3"}},
		"resources":       object{"cpu_ms": 900, "tokens": 5}, "preemptible": true,
	}
}

const (
	keyWaiting   = "order-17"
	keyForgotten = "order-19"
	keyOfRetry   = "retry-20"
)

// jobs makes jobs in every state.
func (u *user) jobs(key string) {
	u.t.Helper()
	u.submit(key, "later", spec())
	u.submit(key, "waiting",
		object{
			"payload":        object{"data": "AAECAwQ=", "contentType": "image/x-tiny"},
			"idempotencyKey": keyWaiting,
		})
	u.submit(key, "sum",
		object{"payload": object{"json": `{"n": 1}`}, "idempotencyKey": "order-18"})
	u.finish("sum", object{"success": object{"result": object{"json": `{"sum": 3.10}`}}})
	u.submit(key, "image", nil)
	u.finish("image",
		object{"success": object{"result": object{
			"data":        "/9j/4AA=",
			"contentType": "image/jpeg",
		}}})
	u.submit(key, "doomed", nil)
	u.finish("doomed", object{"failure": object{"error": "no such customer: Zoë", "fatal": true}})
	u.submit(key, "flaky", nil)
	u.finish("flaky", object{"failure": object{"error": "timed out", "retryAfter": "86400s"}})
	u.submit(key, "again", object{"retry": object{"attemptsMax": 1}})
	again := u.finish("again", object{"failure": object{"error": "try it again"}})
	u.do(key, "JobService/RetryJob", object{"jobId": again})
	u.do(key, "JobService/CancelJob", object{"jobId": u.submit(key, "unwanted", nil)})
	u.submit(key, "brief", object{"retention": "1s", "idempotencyKey": keyForgotten})
	u.finish("brief", object{"success": object{}})
	u.submit(key, "brief",
		object{"retention": "1s", "idempotencyKey": keyOfRetry, "retryKey": true})
	u.finish("brief", object{"success": object{}})
	late := u.submit(key, "late",
		object{"deadline": time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano)})
	poison := u.submit(key, "poison", nil)
	for range 4 { // two losses make it a suspect, and two crashes while it runs alone quarantine it
		u.lease("poison", "5s")
		u.poll("nothing", "5s", "1s")
	}
	u.state(key, poison, "QUARANTINED")
	u.state(key, late, "EXPIRED")
	u.submit(key, "held", nil)
	u.lease("held", "3600s")
}

// recordJobs records all that a tenant can see of its jobs.
func (u *user) recordJobs(cellName, key string) {
	u.t.Helper()
	u.ask(cellName, key, "JobService/ListJobs", object{"pageSize": 500})
	jobs, _ := u.do(key, "JobService/ListJobs", object{"pageSize": 500})["jobs"].([]any)
	for _, j := range jobs {
		job, _ := j.(object)
		u.ask(cellName, key, "JobService/GetJob", object{"jobId": job["id"]})
	}
}

// recordKeys records how idempotency keys behave: a repeated submission returns the same job, and a
// different one is rejected.
func (u *user) recordKeys(cellName, key string) {
	u.t.Helper()
	u.ask(cellName, key, "JobService/Submit", object{"job": object{
		"operation": "waiting", "retention": "2592000s", "idempotencyKey": keyWaiting,
		"payload": object{"data": "AAECAwQ=", "contentType": "image/x-tiny"},
	}})
	u.ask(cellName, key, "JobService/Submit",
		object{"job": object{"operation": "waiting", "idempotencyKey": keyWaiting}})
	u.ask(cellName, key, "JobService/Submit", object{"job": object{
		"operation": "brief", "retention": "1s", "idempotencyKey": keyForgotten,
	}})
	u.ask(cellName, key, "JobService/Submit", object{"job": object{
		"operation": "brief", "retention": "1s", "idempotencyKey": keyOfRetry, "retryKey": true,
	}})
	last := u.rec.Asked[len(u.rec.Asked)-1]
	if !strings.Contains(string(last.Answer), "duplicate") {
		u.t.Fatalf("the retry key expired before it was used: %s", last.Answer)
	}
}

// createPolicies creates an organization, tenants with every kind of policy, and API keys, one of
// them revoked.
func (u *user) createPolicies() {
	u.t.Helper()
	create := func(id string, policy object) {
		policy["id"] = id
		u.do("admin", "TenantService/CreateTenant", policy)
	}
	u.do("admin", "OrganizationService/CreateOrganization", object{
		"id": "holding", "displayName": "Holding", "weight": 3, "reservationInteractive": 2,
		"reservationBatch": 1, "limit": 8,
	})
	create("alder", object{
		"displayName": "Alder & Söhne", "organization": "holding", "weight": 2.5,
		"reservationInteractive": 1, "reservationBatch": 0.5,
		"limit": 6, "credit": object{"max": 600, "refill": 0.1, "extra": 2},
	})
	create("birch", object{"runningMax": "40", "starts": object{"jobs": "2", "per": "120s"}})
	create("cedar", object{"weight": 0, "backlogJobsMax": "1000", "backlogBytesMax": "67108864"})
	create("dogwood", object{"terms": object{
		"keys_max": "1000", "ended_jobs_max": "100", "ended_bytes_max": "1048576",
		"payload_bytes_max": "262144", "result_bytes_max": "131072",
		"request_rate": "500", "request_burst": "2000", "decoding_bytes_max": "8388608",
	}})
	u.do("admin", "TenantService/UpdateTenant",
		object{"id": "acme", "terms": object{"payload_bytes_max": "131072", "keys_max": "5000"}})
	u.do("admin", "TenantService/UpdateTenant", object{
		"id": "acme", "terms": object{"keys_max": "0"},
	})
	for _, k := range []object{
		{
			"tenant": "alder", "scopes": []string{"SCOPE_SUBMIT", "SCOPE_READ"},
			"description": "web shop",
		},
		{"tenant": "birch", "scopes": []string{"SCOPE_READ"}, "description": "revoked"},
		{
			"scopes": []string{"SCOPE_WORK"}, "operations": []string{"invoice.export"},
			"description": "export only",
		},
	} {
		answer := u.do("admin", "KeyService/CreateKey", k)
		name, _ := k["description"].(string)
		u.rec.Keys[name], _ = answer["secret"].(string)
		if key, _ := answer["key"].(object); name == "revoked" {
			u.do("admin", "KeyService/RevokeKey", object{"id": key["id"]})
		}
	}
}

// recordControl records the policies as an operator sees them.
func (u *user) recordControl() {
	u.t.Helper()
	u.ask("", "admin", "TenantService/ListTenants", object{"pageSize": 500})
	u.ask("", "admin", "OrganizationService/ListOrganizations", object{"pageSize": 500})
	u.ask("", "admin", "KeyService/ListKeys", object{"pageSize": 500})
	u.ask("", "admin", "AuditService/ListAudit", object{"pageSize": 500})
	u.ask("", "admin", "PlacementService/ShowPlacement", object{"pageSize": 500})
	u.ask("", "revoked", "TenantService/ListTenants", object{})
	u.ask("", "web shop", "TenantService/ListTenants", object{})
}

// TestRecord writes the fixtures. See README.md.
func TestRecord(t *testing.T) {
	if !*record {
		t.Skip("fixtures are written by the released binary: make them with -record")
	}
	t.Setenv("FAIRLEAD_BINARY", harness.Released(t))
	t.Run("dev", recordDev)
	t.Run("cluster", recordCluster)
}

func recordDev(t *testing.T) {
	s := harness.NewServer(t, harness.Config{Tenants: []string{"acme", "globex"}})
	s.Start()
	u := newUser(t, s.Addr(), "", s.ClientConfig, "admin", "worker", "acme", "globex")
	u.createPolicies()
	// A snapshot is taken after 64 MiB of log and keeps 256 entries. Most of the filler must be
	// gone by then.
	bulk := func(jobs, payloadBytes int) {
		batch := make([]object, jobs)
		for i := range batch {
			batch[i] = object{
				"operation": "bulk", "payload": object{"data": make([]byte, payloadBytes)},
				"retention": "1s",
				"deadline":  time.Now().Add(time.Second).UTC().Format(time.RFC3339Nano),
			}
		}
		u.do("globex", "JobService/SubmitBatch", object{"jobs": batch})
	}
	const large, entriesKept = 60_000, 256
	for range 105 {
		bulk(10, large)
	}
	for range entriesKept {
		bulk(1, 1)
	}
	u.jobs("acme")
	harness.Eventually(t, time.Minute, "a snapshot is taken", func() bool {
		bulk(10, large)
		found, err := filepath.Glob(filepath.Join(s.Dir(), "cell-1", "snapshots", "*", "meta.json"))
		return err == nil && slices.ContainsFunc(found,
			func(file string) bool { return !strings.Contains(file, ".tmp") })
	})
	u.submit("acme", "sum", object{"payload": object{"json": `[1, 2]`}})
	u.submit("acme", "after", object{"class": "CLASS_BATCH"})
	u.finish("sum", object{"success": object{"result": object{"json": `3`}}})
	u.do("admin", "TenantService/UpdateTenant", object{"id": "globex", "weight": 4})
	u.recordControl()
	u.recordJobs("cell-1", "acme")
	u.recordKeys("cell-1", "acme")
	u.rec.Taken = time.Now().UTC()
	if code := s.Process().Terminate(time.Minute); code != 0 {
		t.Fatalf("the server ended with exit code %d", code)
	}
	u.rec.write(t, "dev")
	pack(t, "dev", s.Dir(), "control", "cell-1", "credentials.json")
}

// work runs a worker until the test ends, because a migration needs workers in its target.
func work(t *testing.T, c *harness.Cluster, cellName string, operations ...string) {
	t.Helper()
	key := filepath.Join(t.TempDir(), "worker.key")
	if err := os.WriteFile(key, []byte(c.ClientConfig("worker").Token), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"worker", "--echo", "--cell", cellName}
	for _, o := range operations {
		args = append(args, "--operation", o)
	}
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Env = []string{
		"FAIRLEAD_ADDR=" + c.Addr(), "FAIRLEAD_CA_FILE=" + c.CAFile(),
		"FAIRLEAD_TOKEN_FILE=" + key,
	}
	harness.Start(t, "worker", cmd)
}

func recordCluster(t *testing.T) {
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"acme", "globex"},
		Placed:  map[string]string{"acme": "cell-a", "globex": "cell-a"},
	})
	c.CLI(nil, "tenant", "update", "acme", "--anywhere")
	c.CLI(nil, "tenant", "update", "globex", "--anywhere")
	u := newUser(t, c.Addr(), c.CAFile(), c.ClientConfig, "admin", "worker", "acme", "globex")
	u.cell = "cell-a"
	u.createPolicies()
	u.jobs("acme")
	u.submit("globex", "waiting", object{"idempotencyKey": keyWaiting, "delay": "8640000s"})
	work(t, c, "cell-b", "later", "waiting", "sum", "image", "doomed", "flaky", "again", "unwanted",
		"brief", "late", "poison", "held")
	if _, err := c.TryCLI(nil, "migrate", "start", "globex", "--to-cell", "cell-b", "--canary-time",
		"1s", "--wait", "--wait-timeout", "60s"); err != nil {
		t.Fatal(err, c.CLI(nil, "migrate", "status", "globex", "-o", "wide"))
	}
	c.CLI(nil, "migrate", "start", "acme", "--to-cell", "cell-b", "--manual")
	status := ""
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(status)
		}
	})
	harness.Eventually(t, time.Minute, "the migration waits for its switch", func() bool {
		status = c.CLI(nil, "migrate", "status", "acme", "-o", "wide")
		return strings.Contains(status, "ready, for")
	})
	for _, name := range []string{"", "cell-a", "cell-b"} {
		file := filepath.Join(c.Dir("saved"), "control.snap")
		args := []string{"cluster", "snapshot", "save", file}
		if name != "" {
			args = []string{
				"cluster", "snapshot", "save",
				filepath.Join(c.Dir("saved"), name+".snap"), "--cell", name,
			}
		}
		if err := os.MkdirAll(c.Dir("saved"), 0o700); err != nil {
			t.Fatal(err)
		}
		c.CLI(nil, args...)
	}
	u.submit("acme", "after", object{"class": "CLASS_BATCH"})
	u.submit("globex", "after", nil)
	u.recordControl()
	u.ask("", "admin", "MigrationService/ListMigrations", object{"pageSize": 100})
	u.recordJobs("cell-a", "acme")
	u.recordKeys("cell-a", "acme")
	u.recordJobs("cell-b", "globex")
	u.rec.Taken = time.Now().UTC()
	dirs := []string{"saved"}
	for _, a := range c.Agents("") {
		if code := a.Process.Terminate(time.Minute); code != 0 {
			t.Fatalf("%s ended with exit code %d", a.Name, code)
		}
		if a.Role != "gateway" {
			dirs = append(dirs, a.Name)
		}
	}
	u.rec.write(t, "cluster")
	pack(t, "cluster", filepath.Dir(c.Dir("x")), dirs...)
}
