//go:build linux

package external

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

func TestOutbox(t *testing.T) {
	t.Parallel()
	pg := startPostgres(t)
	for name, test := range map[string]func(*testing.T, *outboxFixture){
		"commits out of order": commitsOutOfOrder, "bad rows": badRows,
		"noisy tenants": noisyTenants,
		"lost marks":    lostMarks, "long outage": longOutage, "mistakes": mistakes,
		"spent quota": spentQuota, "hidden rows": hiddenRows, "missing batch": missingBatch,
		"silent connections": silentConnections, "serializable": serializableDefault,
		"monitoring": monitoring, "Go helper": goHelper, "tenant IDs": tenantIDs,
		"sequences": sequencesKeepTheirOrder, "blocked sequence": blockedSequence,
	} {
		t.Run(name, func(t *testing.T) {
			if name != "commits out of order" {
				testenv.NeedFull(t, "each case starts a server")
			}
			test(t, newOutboxFixture(t, pg))
		})
	}
}

func commitsOutOfOrder(t *testing.T, w *outboxFixture) {
	relay := w.relay()
	slow, err := w.db.Begin(t.Context())
	must(t, err)
	defer slow.Rollback(t.Context()) //nolint:errcheck // committed, unless the test failed
	const payload = `{"z": 9007199254740993,  "a": "größer 🙂"}`
	_, err = slow.Exec(t.Context(),
		`INSERT INTO fairlead_outbox (tenant, operation, payload, options)
		VALUES ('acme', 'slow', $1, '{"delay": "10m", "labels": {"a": "b"}}')`, payload)
	must(t, err)
	w.exec("BEGIN; INSERT INTO fairlead_outbox (tenant, operation) VALUES ('acme', 'no'); ROLLBACK")
	w.exec(insertRows, "acme", 3)
	w.audit("acme")
	must(t, slow.Commit(t.Context()))
	w.audit("acme")
	job, err := w.server.Client("acme").Get(t.Context(),
		w.column("job_id", "operation = 'slow'")[0])
	must(t, err)
	if job.GetPayload().GetJson() != payload || job.GetLabels()["a"] != "b" {
		t.Errorf("the job differs from its row: %v", job)
	}
	if code := relay.Terminate(patience); code != 0 {
		t.Errorf("exit code %d after SIGTERM", code)
	}
}

func badRows(t *testing.T, w *outboxFixture) {
	bad := map[string]string{ // by expected error text
		"tenant is empty":  `'', 'a', NULL, NULL`,
		"send mail":        `'acme', 'send mail', NULL, NULL`,
		"65536":            `'acme', 'a', to_json(repeat('x', 1000000)), NULL`,
		"the row has":      `'acme', 'a', to_json(repeat('x', 2000000)), NULL`,
		"did you mean":     `'acme', 'a', NULL, '{"dellay": "1s"}'`,
		"not a JSON":       `'acme', 'a', NULL, '[]'`,
		"idempotencyKey":   `'acme', 'a', NULL, '{"idempotencyKey": "k"}'`,
		"deadline passed ": `'acme', 'a', NULL, '{"deadline": "2020-01-01T00:00:00Z"}'`,
	}
	for _, values := range bad {
		w.exec("INSERT INTO fairlead_outbox (tenant, operation, payload, options) SELECT " + values)
		w.exec(insertRows, "acme", 2)
	}
	w.exec(insertRows, "Müller & Söhne", 1)
	w.relay()
	w.untilNone("state = 'pending'")
	w.audit("acme")
	w.relay("--retention=1ms")
	w.untilNone("state = 'submitted'")
	failed := w.column("error", "state = 'failed'")
	for want := range bad {
		all := strings.Join(failed, "\n")
		if len(failed) != len(bad) || !strings.Contains(all, want) {
			t.Fatalf("want %d errors, one with %q:\n%s", len(bad), want, all)
		}
	}
	if placed := w.column("error", "error LIKE '%jobs[%'"); len(placed) > 0 {
		t.Errorf("errors contain a batch index: %q", placed)
	}
}

// The test counts rows to check the order, so the machine's speed does not matter.
func noisyTenants(t *testing.T, w *outboxFixture) {
	w.cli("tenant", "pause", "globex", "--refuse")
	w.cli("tenant", "create", "a-flood")
	w.exec(insertRows, "globex", 30)
	w.exec(insertRows, "a-flood", 20_000)
	w.exec(insertRows, "acme", 10)
	relay := w.relay("--concurrency=2", "--batch-size=10")
	w.audit("acme")
	harness.Eventually(t, patience, "status names the refusal", func() bool {
		return strings.Contains(w.cli("outbox", "status"), "paused")
	})
	relay.Terminate(patience)
	before := w.count("marked_at < " +
		"(SELECT max(sent_at) FROM fairlead_outbox WHERE tenant = 'acme')")
	if before > 10_000 {
		t.Errorf("%d rows of other tenants were relayed before the quiet tenant's", before)
	}
	if n := w.count("tenant = 'globex' AND state = 'pending' AND sent_at IS NULL"); n != 30 {
		t.Errorf("%d of 30 rejected rows are pending with a known outcome", n)
	}
	w.exec("DELETE FROM fairlead_outbox WHERE tenant = 'a-flood'")
	w.exec("UPDATE fairlead_outbox SET next_try_at = now()")
	w.cli("tenant", "resume", "globex", "--all")
	w.relay()
	w.audit("globex")
}

func spentQuota(t *testing.T, w *outboxFixture) {
	w.cli("tenant", "update", "acme", "--quota", "jobs=0,per=day,operation=export")
	w.exec(`INSERT INTO fairlead_outbox (tenant, operation)
		SELECT 'acme', 'export' FROM generate_series(1, 5000)`)
	w.exec(insertRows, "acme", 3)
	w.relay("--batch-size=10")
	w.untilNone("state = 'pending' AND operation <> 'export'")
	if w.count("tries = 0") == 0 {
		t.Error("rows of another operation waited behind those over the quota")
	}
}

func hiddenRows(t *testing.T, w *outboxFixture) {
	w.exec(insertRows, "acme", 1)
	w.exec(`CREATE ROLE relay; GRANT SELECT, UPDATE, DELETE ON fairlead_outbox TO relay;
		ALTER TABLE fairlead_outbox ENABLE ROW LEVEL SECURITY`)
	asRelay := "--database=" + w.pg.url + "?role=relay"
	out, err := w.command("outbox", "status", asRelay).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "CREATE POLICY") {
		t.Errorf("status of a table whose rows are hidden: %v: %s", err, out)
	}
	w.exec("CREATE POLICY relay ON fairlead_outbox TO relay USING (true)")
	w.relay(asRelay)
	w.audit("acme")
}

// A trigger drops the marks, as if the relay died each time just before it wrote them.
func lostMarks(t *testing.T, w *outboxFixture) {
	w.exec(`CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
		CREATE TRIGGER lose BEFORE UPDATE OF state ON fairlead_outbox
		FOR EACH ROW EXECUTE FUNCTION lose()`)
	w.exec(insertRows, "acme", 5)
	w.exec(insertRows, "globex", 5)
	relay := w.relay("--claim-timeout=100ms")
	w.untilNone("tries < 3")
	relay.Terminate(patience)
	w.exec(`DROP TRIGGER lose ON fairlead_outbox;
		UPDATE fairlead_outbox SET sent_at = sent_at - interval '1 day' WHERE tenant = 'globex'`)
	w.relay()
	w.untilNone("state = 'pending'")
	w.audit("acme")
	if n := w.count("state = 'unknown'"); n != 5 {
		t.Errorf("%d of 5 rows were held back whose keys may have expired", n)
	}
	w.exec("UPDATE fairlead_outbox SET state = 'pending', sent_at = NULL WHERE state = 'unknown'")
	w.audit("globex")
}

func longOutage(_ *testing.T, w *outboxFixture) {
	w.server.Kill()
	w.exec(insertRows, "acme", 5)
	relay := w.relay()
	w.untilNone("error IS NULL")
	relay.Terminate(patience)
	w.exec("UPDATE fairlead_outbox SET sent_at = sent_at - interval '7 days', next_try_at = now()")
	w.server.Start()
	w.relay()
	w.audit("acme")
}

func mistakes(t *testing.T, w *outboxFixture) {
	for arg, want := range map[string]int{
		"--table=missing":                 2,
		"--table=a;b":                     2,
		w.pg.url:                          2,
		"--database=" + w.pg.url + "_not": 3,
		"--database=" + w.pg.url + "?sslmode=maybe":               2,
		"--database=" + w.pg.url + "?schema=public":               2,
		"--database=" + strings.Replace(w.pg.url, "@", "-no@", 1): 7,
	} {
		cmd := w.command("outbox", arg)
		out, _ := cmd.CombinedOutput()
		got := cmd.ProcessState.ExitCode()
		if got != want || strings.Contains(string(out), password) {
			t.Errorf("%s: exit code %d, want %d and no password:\n%s", arg, got, want, out)
		}
	}
	if strings.Contains(w.cli("config", "validate", "-o", "wide"), password) {
		t.Error("config validate shows the password")
	}
}

// insertUnlessBehind keeps a slow machine from piling up more rows than it can relay in time.
const insertUnlessBehind = insertRows + `
	WHERE (SELECT count(*) FROM fairlead_outbox WHERE state = 'pending' AND tenant = $1) < 300`

// While an application writes, one of two relays, the server and the database die in turn.
func TestKillsMakeOneJobForEachRow(t *testing.T) {
	testenv.NeedFull(t, "it kills relay, server and database in turn")
	t.Parallel()
	loops, err := strconv.Atoi(cmp.Or(os.Getenv("FAIRLEAD_KILL_LOOPS"), "3"))
	must(t, err)
	w := newOutboxFixture(t, startPostgres(t))
	tenants := []string{"acme", "globex"}
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for _, tenant := range tenants {
		w.exec(insertRows, tenant, 1)
		writers.Go(func() {
			for client.Pause(ctx, 10*time.Millisecond) == nil {
				// the audit checks the committed rows
				_, _ = w.db.Exec(t.Context(), insertUnlessBehind, tenant, 3)
			}
		})
	}
	start := func() *harness.Process { return w.relay("--claim-timeout=200ms", "--batch-size=10") }
	relays := []*harness.Process{start(), start()}
	for i := range loops {
		for _, kill := range []func(){
			func() { relays[i%2].Kill(); relays[i%2] = start() },
			func() { w.server.Kill(); w.server.Start() },
			func() { w.pg.crash(); w.pg.start(); w.db.Reset() },
		} {
			// Each kill happens while rows are being relayed.
			lately := "state = 'submitted' AND marked_at > '" +
				time.Now().Format(time.RFC3339Nano) + "'"
			harness.Eventually(t, patience, "rows flow", func() bool { return w.count(lately) > 0 })
			harness.Pause(t, rand.N(20*time.Millisecond))
			kill()
		}
	}
	stop()
	writers.Wait()
	for _, tenant := range tenants {
		w.audit(tenant)
	}
	if n := w.count("state <> 'submitted'"); n > 0 {
		t.Errorf("%d rows are not submitted", n)
	}
	t.Logf("%d rows, of which %d took several tries", w.count("true"), w.count("tries > 1"))
}
