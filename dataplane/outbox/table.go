package outbox

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Errors for a database that is reachable but unusable.
var (
	ErrSchema = errors.New("the table is missing, or lacks a column")
	ErrDenied = errors.New("access is denied")
	// ErrParameter is usually caused by a parameter that an ORM added to the URL.
	ErrParameter = errors.New("the URL has a parameter that PostgreSQL does not know")
	// ErrHidden means that the table could appear empty while rows are pending.
	ErrHidden = errors.New("row-level security hides rows from this user")
	// ErrReadOnly means that the server is not, or no longer, the primary.
	ErrReadOnly = errors.New("the server is read-only")
)

const (
	// batchBytes limits a batch. The row that exceeds the limit is the last one included.
	batchBytes = 512 << 10
	// rowBytesMax is the API's largest payload plus an allowance for options. A larger row is not
	// read.
	rowBytesMax = 1<<20 + 64<<10
	// purgeRows keeps each deletion a short transaction.
	purgeRows = 5000
)

//go:embed schema.sql
var schema string

// Schema returns the statements that create an outbox table. The caller must validate the name.
func Schema(table string) string { return statement(schema, table) }

func statement(sql, table string) string {
	id := pgx.Identifier(strings.Split(table, "."))
	return strings.NewReplacer(
		"{table}", id.Sanitize(), "{name}", id[len(id)-1], "{key}", orderKey,
	).Replace(sql)
}

// Table is an outbox table in PostgreSQL. All its times come from the database's clock. It is safe
// for concurrent use.
type Table struct {
	pool    *pgxpool.Pool
	name    string
	writes  bool
	ignored []string

	pollTimeout, claimTimeout, markTimeout adaptiveTimeout
}

// Open returns the named table. It connects on first use. A table that is opened for writes, as a
// relay needs it, connects only to a primary.
func Open(ctx context.Context, database, name string, writes bool) (*Table, error) {
	cfg, err := parseDatabase(database)
	if err != nil {
		return nil, err
	}

	conn := &cfg.ConnConfig.Config
	ignored, err := takeClientParameters(conn)
	if err != nil {
		return nil, err
	}
	if writes && conn.ValidateConnect == nil {
		conn.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}

	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &Table{pool: pool, name: name, writes: writes, ignored: ignored}, nil
}

// Ignored returns the names of the connection parameters that have no effect.
func (t *Table) Ignored() []string { return t.ignored }

// Close closes the connections.
func (t *Table) Close() { t.pool.Close() }

// String returns the table's location without credentials.
func (t *Table) String() string {
	c := t.pool.Config().ConnConfig
	return fmt.Sprintf("%s at %s:%d/%s", t.name, c.Host, c.Port, c.Database)
}

// Check returns an error unless rows can be claimed and marked. It changes no row.
func (t *Table) Check(ctx context.Context) error {
	if _, err := t.claim(ctx, "", nil, 0, 0); err != nil {
		return err
	}
	if err := t.checkVisible(ctx); err != nil {
		return err
	}
	return t.mark(ctx, []mark{})
}

// checkVisible returns ErrHidden if row-level security applies and no policy shows every row.
func (t *Table) checkVisible(ctx context.Context) error {
	hidden, err := query(ctx, t, nil, pgx.RowTo[bool], `
		SELECT true WHERE row_security_active('{table}'::regclass) AND NOT EXISTS (
			SELECT FROM pg_policy, unnest(polroles) AS grantee
			WHERE polrelid = '{table}'::regclass AND pg_get_expr(polqual, polrelid) = 'true'
				AND (grantee = 0 OR pg_has_role(grantee, 'USAGE')))`)
	if len(hidden.rows) > 0 {
		return ErrHidden
	}
	return err
}

// dueTenants returns the tenants with due rows. It skips through the index from tenant to tenant,
// so a tenant with a million rows does not slow it down.
func (t *Table) dueTenants(ctx context.Context) (result[string], error) {
	return query(ctx, t, &t.pollTimeout, pgx.RowTo[string], `
		WITH RECURSIVE head AS (
			(SELECT tenant, next_try_at FROM {table} WHERE state = 'pending'
			 ORDER BY tenant, next_try_at LIMIT 1)
			UNION ALL
			SELECT following.* FROM head, LATERAL (
				SELECT tenant, next_try_at FROM {table}
				WHERE state = 'pending' AND tenant > head.tenant
				ORDER BY tenant, next_try_at LIMIT 1) following
		)
		SELECT tenant FROM head WHERE next_try_at <= now()`)
}

// mark records the results of claimed rows. A job id is always recorded. Any other result is
// dropped if the row has since been claimed again, because that attempt may have created a job.
//
// The table's statistics usually show every row as submitted. With a plain condition on the state,
// the planner would expect one row and compare every row of a large backlog with every mark.
func (t *Table) mark(ctx context.Context, marks []mark) error {
	text, err := json.Marshal(marks)
	if err != nil {
		return err
	}

	_, err = query(ctx, t, &t.markTimeout, pgx.RowTo[bool], `
		WITH m AS (
			SELECT * FROM json_to_recordset($1::json) AS m(id uuid, tries integer, state text,
				job_id text, error text, wait_seconds float8, sent boolean)
		)
		UPDATE {table} o SET state = m.state, job_id = m.job_id, error = m.error, marked_at = now(),
			next_try_at = now() + make_interval(secs => m.wait_seconds),
			sent_at = CASE WHEN m.sent THEN o.sent_at END
		FROM m WHERE o.id = m.id AND o.id = ANY (ARRAY(SELECT id FROM m))
			AND CASE o.state WHEN 'submitted' THEN false
				ELSE m.state = 'submitted' OR o.tries = m.tries END`, string(text))
	return err
}

// purge deletes the rows that were submitted more than keep ago.
func (t *Table) purge(ctx context.Context, keep time.Duration) error {
	for {
		deleted, err := query(ctx, t, nil, pgx.RowTo[bool], `
			DELETE FROM {table} WHERE id = ANY (ARRAY(
				SELECT id FROM {table}
				WHERE state = 'submitted' AND marked_at < now() - make_interval(secs => $1)
				LIMIT $2 FOR UPDATE SKIP LOCKED))
			RETURNING true`, keep.Seconds(), purgeRows)
		if err != nil || len(deleted.rows) < purgeRows {
			return err
		}
	}
}

// Backlog counts the rows of one tenant in one state.
type Backlog struct {
	Tenant string    `json:"tenant"`
	State  string    `json:"state"`
	Rows   int64     `json:"rows"`
	Oldest time.Time `json:"oldestTime"`
	Error  string    `json:"error,omitempty"` // the error of one of the rows
}

// Backlogs counts the rows that are not submitted, oldest first.
func (t *Table) Backlogs(ctx context.Context) ([]Backlog, error) {
	if err := t.checkVisible(ctx); err != nil {
		return nil, err
	}
	backlogs, err := query(ctx, t, nil, pgx.RowToStructByPos[Backlog], `
		SELECT tenant, state, count(*), min(created_at) AS oldest, coalesce(max(error), '')
		FROM {table} WHERE state <> 'submitted'
		GROUP BY tenant, state ORDER BY oldest, tenant, state`)
	return backlogs.rows, err
}

// stateCounts counts the rows that are not submitted.
type stateCounts struct {
	Pending, Failed, Unknown int64
	Oldest                   time.Duration // the age of the oldest pending row
}

// countStates returns one row.
func (t *Table) countStates(ctx context.Context) (result[stateCounts], error) {
	return query(ctx, t, nil, pgx.RowToStructByPos[stateCounts], `
		SELECT count(*) FILTER (WHERE state = 'pending'), count(*) FILTER (WHERE state = 'failed'),
			count(*) FILTER (WHERE state = 'unknown'),
			greatest(now() - min(created_at) FILTER (WHERE state = 'pending'), '0')
		FROM {table} WHERE state <> 'submitted'`)
}
