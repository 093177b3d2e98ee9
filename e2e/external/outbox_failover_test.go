//go:build linux

package external

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// Two databases behind one address simulate the old and the new primary. The old one becomes
// read-only and keeps its connections.
func TestFailover(t *testing.T) {
	testenv.NeedFull(t, "it starts another PostgreSQL")
	t.Parallel()
	w := newOutboxFixture(t, startPostgres(t))
	w.exec("CREATE DATABASE old_primary")
	old := strings.TrimSuffix(w.pg.url, "postgres") + "old_primary"
	w.execIn(old, w.cli("outbox", "schema"))
	var failedOver atomic.Bool
	p := startProxy(t, w.pg.port, func(data []byte) []byte {
		if failedOver.Load() {
			return data
		}
		// The name has the same length, so the startup message stays valid.
		return []byte(strings.Replace(string(data), "new_primary", "old_primary", 1))
	})
	w.exec("CREATE DATABASE new_primary")
	promoted := strings.TrimSuffix(w.pg.url, "postgres") + "new_primary"
	w.execIn(promoted, w.cli("outbox", "schema"))
	w.relay("--database=" + p.url("new_primary"))

	w.execIn(promoted, "ALTER DATABASE new_primary SET default_transaction_read_only = off")
	w.execIn(promoted, "INSERT INTO fairlead_outbox (tenant, operation) VALUES ('acme', 'a')")
	failedOver.Store(true)
	w.exec("ALTER DATABASE postgres SET default_transaction_read_only = off")
	w.db.Reset()
	w.exec("ALTER SYSTEM SET default_transaction_read_only = on")
	w.exec("SELECT pg_reload_conf()")
	harness.Eventually(t, patience, "the row on the new primary is submitted", func() bool {
		return strings.Contains(w.cli("job", "list", "-o", "name"), "job_")
	})
}

func silentConnections(t *testing.T, w *outboxFixture) {
	p := startProxy(t, w.pg.port, func(data []byte) []byte { return data })
	relay := w.relay("--database=" + p.url("postgres"))
	for _, tenant := range []string{"acme", "globex"} { // opens several connections
		w.exec(insertRows, tenant, 500)
	}
	w.untilNone("state = 'pending'")
	p.generation.Add(1)
	w.exec(insertRows, "acme", 1)
	w.audit("acme")
	if n := p.silenced.Load(); n > 3 { // a poll and two claims may be in flight
		t.Errorf("the relay waited for %d silent connections:\n%s", n, relay.Output())
	}
}

func serializableDefault(t *testing.T, w *outboxFixture) {
	w.exec(`CREATE TABLE levels (level text);
		CREATE FUNCTION note_level() RETURNS trigger LANGUAGE plpgsql AS
			$$BEGIN INSERT INTO levels SELECT current_setting('transaction_isolation'); RETURN NEW; END$$;
		CREATE TRIGGER note_level BEFORE UPDATE ON fairlead_outbox
			FOR EACH ROW EXECUTE FUNCTION note_level()`)
	w.exec(insertRows, "acme", 3)
	w.relay("--database=" + w.pg.url + "?default_transaction_isolation=serializable")
	w.audit("acme")
	if w.count("EXISTS (SELECT FROM levels WHERE level <> 'read committed')") > 0 {
		t.Error("the relay used the database's default isolation level")
	}
}

// The test counts rows to check the order, so the machine's speed does not matter.
func missingBatch(t *testing.T, w *outboxFixture) {
	w.exec(`INSERT INTO fairlead_outbox (tenant, operation, options, tries)
		SELECT 'acme', 'a', '{"batchId": "missing"}', 9 FROM generate_series(1, 5000)`)
	w.exec(`INSERT INTO fairlead_outbox (tenant, operation, options, tries, created_at, next_try_at)
		VALUES ('acme', 'hopeless', '{"batchId": "missing"}', 9, now() - interval '2 hours', '2000-01-01')`)
	w.exec(insertRows, "acme", 3)
	w.relay("--batch-size=40")
	w.untilNone("state = 'pending' AND operation <> 'a'")
	before := w.count("marked_at < (SELECT max(marked_at) FROM fairlead_outbox WHERE job_id <> '')")
	if before > 40 {
		t.Errorf("%d retries were relayed before the new rows", before)
	}
	if failed := w.column("operation", "state = 'failed'"); fmt.Sprint(failed) != "[hopeless]" {
		t.Errorf("the failed rows are %q", failed)
	}
}

func monitoring(t *testing.T, w *outboxFixture) {
	w.exec("INSERT INTO fairlead_outbox (tenant, operation, state) VALUES ('acme', 'a', 'failed')")
	relay := w.relay("--metrics-listen=127.0.0.1:0",
		"--database="+w.pg.url+"?keepalives_idle=30&gssencmode=disable&hostaddr=127.0.0.1")
	await := func(path, want string) {
		harness.Eventually(t, patience, path+" has "+want, func() bool {
			url := regexp.MustCompile(`url=(\S+)/metrics`).FindStringSubmatch(relay.Output())
			if url == nil {
				return false
			}
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url[1]+path, nil)
			must(t, err)
			resp, err := http.DefaultClient.Do(req)
			must(t, err)
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			return strings.Contains(resp.Status+string(body), want)
		})
	}
	w.exec(insertRows, "acme", 3)
	await("/metrics", `fairlead_outbox_attempts_total{result="submitted"} 3`)
	await("/metrics", `fairlead_outbox_rows{state="failed"} 1`)
	await("/-/health", "200 OK")
	w.exec("DROP TABLE fairlead_outbox")
	await("/-/health", "503")
	if !strings.Contains(relay.Output(), "gssencmode,keepalives_idle") {
		t.Errorf("no warning about the ignored parameters:\n%s", relay.Output())
	}
}

// proxy forwards connections to PostgreSQL. Raising its generation silences the open ones.
type proxy struct {
	address              string
	generation, silenced atomic.Int64
}

func (p *proxy) url(database string) string {
	return fmt.Sprintf("postgres://app:%s@%s/%s?sslmode=disable", password, p.address, database)
}

// startProxy passes everything that a client sends through edit.
func startProxy(t *testing.T, port int, edit func([]byte) []byte) *proxy {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	p := &proxy{address: listener.Addr().String()}
	forward := func(client net.Conn, generation int64) {
		defer client.Close()
		server, err := new(net.Dialer).DialContext(t.Context(), "tcp",
			fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return
		}
		defer server.Close()
		go io.Copy(client, server) //nolint:errcheck // it ends with either connection
		for data := make([]byte, 64<<10); ; {
			n, err := client.Read(data)
			if err != nil {
				return
			}
			if generation != p.generation.Load() {
				if data[0] != 'X' { // not a termination
					p.silenced.Add(1)
				}
				_, _ = io.Copy(io.Discard, client)
				return
			}
			_, _ = server.Write(edit(data[:n])) // the client notices a failure
		}
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(client, p.generation.Load())
		}
	}()
	return p
}
