//go:build linux

package external

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

const patience = 2 * time.Minute

// outboxFixture is a database with an outbox, and a server.
type outboxFixture struct {
	t      *testing.T
	pg     *postgres
	db     *pgxpool.Pool
	server *harness.Server
}

func newOutboxFixture(t *testing.T, pg *postgres) *outboxFixture {
	w := &outboxFixture{t: t, pg: pg, server: harness.NewServer(t, harness.Config{})}
	w.server.Start()
	var err error
	w.db, err = pgxpool.New(t.Context(), pg.url)
	must(t, err)
	t.Cleanup(w.db.Close)
	w.exec("DROP TABLE IF EXISTS fairlead_outbox")
	w.exec(w.cli("outbox", "schema"))
	return w
}

func (w *outboxFixture) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(w.t.Context(), harness.Binary(w.t), args...)
	cmd.Env = []string{"FAIRLEAD_DEV_DIR=" + w.server.Dir(), "FAIRLEAD_OUTBOX_DATABASE=" + w.pg.url}
	return cmd
}

func (w *outboxFixture) cli(args ...string) string {
	w.t.Helper()
	out, err := launch.Output(w.command(args...))
	must(w.t, err)
	return out
}

func (w *outboxFixture) relay(flags ...string) *harness.Process {
	args := append([]string{"outbox", "--log-level=debug", "--poll-interval=10ms"}, flags...)
	p := harness.Start(w.t, "relay", w.command(args...))
	harness.Eventually(w.t, patience, "the relay is up", func() bool {
		return strings.Contains(p.Output(), "level=")
	})
	w.t.Cleanup(func() {
		if strings.Contains(p.Output(), password) {
			w.t.Error("the relay logged the password")
		}
	})
	return p
}

func (w *outboxFixture) exec(sql string, args ...any) {
	w.t.Helper()
	_, err := w.db.Exec(w.t.Context(), sql, args...)
	must(w.t, err)
}

// execIn runs statements in another database.
func (w *outboxFixture) execIn(url, sql string) {
	w.t.Helper()
	conn, err := pgx.Connect(w.t.Context(), url)
	must(w.t, err)
	defer conn.Close(w.t.Context())
	_, err = conn.Exec(w.t.Context(), sql)
	must(w.t, err)
}

// insertRows adds $2 rows for the tenant $1.
const insertRows = `INSERT INTO fairlead_outbox (tenant, operation, payload)
	SELECT $1, 'mail.send', to_json(n) FROM generate_series(1, $2::int) n`

func (w *outboxFixture) column(name, where string) []string {
	w.t.Helper()
	rows, _ := w.db.Query(w.t.Context(), "SELECT "+name+" FROM fairlead_outbox WHERE "+where)
	values, err := pgx.CollectRows(rows, pgx.RowTo[string])
	must(w.t, err)
	return values
}

func (w *outboxFixture) count(where string) int { return len(w.column("''", where)) }

func (w *outboxFixture) untilNone(where string) {
	w.t.Helper()
	harness.Eventually(w.t, patience, "no row with "+where, func() bool {
		return w.count(where+" LIMIT 1") == 0
	})
}

// audit waits for a tenant's rows, and checks that its jobs are exactly those that they name.
func (w *outboxFixture) audit(tenant string) {
	w.t.Helper()
	own := "tenant = '" + tenant + "'"
	w.untilNone(own + " AND state = 'pending'")
	jobs := map[string]bool{}
	for job, err := range w.server.Client(tenant).List(w.t.Context(),
		client.Filter{PageSize: 500}) {
		must(w.t, err)
		jobs[job.GetIdempotencyKey()+" "+job.GetId()] = true
	}
	rows := w.column("concat(id, ' ', job_id)", own+" AND state <> 'failed'")
	if len(rows) != len(jobs) || len(rows) == 0 {
		w.t.Errorf("%s has %d rows and %d jobs", tenant, len(rows), len(jobs))
	}
	for _, row := range rows {
		if !jobs[row] {
			w.t.Fatalf("the row %s has no such job", row)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
