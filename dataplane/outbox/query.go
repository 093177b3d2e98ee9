package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// The limits of an adaptiveTimeout.
const (
	statementTimeoutMin = 2 * time.Second
	statementTimeoutMax = 30 * time.Second
)

// adaptiveTimeout limits one kind of statement to a multiple of its last duration. A server that
// disappeared without closing its connections is then noticed quickly, and a statement that has
// become slow still succeeds after a few tries. A nil adaptiveTimeout is always the maximum.
type adaptiveTimeout struct{ last atomic.Int64 }

func (a *adaptiveTimeout) limit() time.Duration {
	if a == nil {
		return statementTimeoutMax
	}
	return min(max(3*time.Duration(a.last.Load()), statementTimeoutMin), statementTimeoutMax)
}

func (a *adaptiveTimeout) observe(took time.Duration) {
	if a != nil {
		a.last.Store(int64(took))
	}
}

// result is the answer to a statement.
type result[T any] struct {
	rows []T
	// cost is the time that the server spent, without the network's.
	cost time.Duration
}

// query runs one statement in a transaction of its own, in one round trip.
//
// The transaction names its isolation level, because a serializable relay would make the
// application's transactions fail, and a session's setting does not survive a pooler. It also asks
// whether the server is read-only: on a demoted primary, polls succeed and find nothing new.
func query[T any](
	ctx context.Context, t *Table, timeout *adaptiveTimeout, scan pgx.RowToFunc[T], sql string,
	args ...any,
) (result[T], error) {
	return queryLocked(ctx, t, timeout, nil, scan, sql, args...)
}

// queryLocked is like query, but first takes the claimLock of a tenant, if one is given.
func queryLocked[T any](
	ctx context.Context, t *Table, timeout *adaptiveTimeout, tenant *string, scan pgx.RowToFunc[T],
	sql string, args ...any,
) (r result[T], err error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeoutMax)
	defer cancel()
	conn, err := t.pool.Acquire(ctx)
	if err != nil {
		return r, classify(err)
	}
	defer func() { t.release(conn, err) }()

	var batch pgx.Batch
	var readOnly bool
	batch.Queue("BEGIN ISOLATION LEVEL READ COMMITTED")
	if tenant != nil {
		batch.Queue(statement(claimLock, t.name), *tenant)
	}
	batch.Queue(statement(sql, t.name), args...).Query(func(rows pgx.Rows) (err error) {
		r.rows, err = pgx.CollectRows(rows, scan)
		return err
	})
	const status = `SELECT current_setting('transaction_read_only') = 'on', ` +
		`clock_timestamp() - now()`
	batch.Queue(status).QueryRow(func(row pgx.Row) error { return row.Scan(&readOnly, &r.cost) })
	batch.Queue("COMMIT")

	limited, stop := context.WithTimeout(ctx, timeout.limit())
	defer stop()
	start := time.Now()
	err = conn.SendBatch(limited, &batch).Close()
	timeout.observe(time.Since(start))
	if readOnly && t.writes {
		err = cmp.Or(err, ErrReadOnly)
	}
	if err != nil {
		return result[T]{}, classify(err)
	}
	return r, nil
}

// release returns a connection to the pool. If its server is gone or no longer the primary, the
// other connections are no better, so all are replaced.
func (t *Table) release(conn *pgxpool.Conn, err error) {
	broken := conn.Conn().IsClosed()
	if broken {
		// The driver is still closing it. In the pool, it would occupy a place for that long.
		conn.Hijack()
	} else {
		conn.Release()
	}
	if broken || errors.Is(err, ErrReadOnly) {
		t.pool.Reset()
	}
}

func classify(err error) error {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		switch e.Code {
		case "25006": // read-only transaction
			return ErrReadOnly
		case "42P01", "42703": // undefined table, undefined column
			return fmt.Errorf("%w: %s", ErrSchema, e.Message)
		case "28000", "28P01", "42501": // no such user, wrong password, missing privilege
			return fmt.Errorf("%w: %s", ErrDenied, e.Message)
		case "42704": // undefined object
			if _, connecting := errors.AsType[*pgconn.ConnectError](err); connecting {
				return fmt.Errorf("%w: %s", ErrParameter, e.Message)
			}
		}
	}
	return err
}
