package outbox

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// orderKey is an expression for a row's sequence or else its unique key, and NULL for most rows.
// Rows with the same key are sent in the order of insertion, by one relay at a time. Ignoring the
// class, the operation and the policy only orders more rows than necessary.
const orderKey = `coalesce(nullif(options->>'sequence', ''), ` +
	`nullif(options->>'uniqueKey', ''), nullif(options->>'unique_key', ''))`

// claimLock makes a tenant's claims take turns, so that each sees the rows that the others hide.
const claimLock = `SELECT pg_advisory_xact_lock('{table}'::regclass::oid::int, hashtext($1))`

// claimRows first picks candidates. Rows that were never tried go first, but leave an eighth of the
// batch to the oldest, so that retries are not starved. A key with a hidden row has no candidates.
//
// Each key's candidates are then exchanged for as many of its earliest rows. The insertion time is
// in next_try_at until a row's first claim, which saves it in created_at, so the order needs no
// column of its own.
//
// Measuring a row requires reading it, so stored sizes first exclude the rows that cannot fit.
const claimRows = `
	WITH hidden AS MATERIALIZED (
		SELECT DISTINCT {key} AS key FROM {table}
		WHERE state = 'pending' AND tenant = $1 AND next_try_at > now() AND tries > 0
			AND {key} IS NOT NULL
	), untried AS MATERIALIZED (
		SELECT id, next_try_at, tries, {key} AS key
		FROM {table} WHERE state = 'pending' AND tenant = $1 AND next_try_at <= now()
			AND operation <> ALL (coalesce($6::text[], '{}')) AND tries = 0
			AND ({key} IS NULL OR {key} NOT IN (TABLE hidden))
		ORDER BY next_try_at LIMIT $2::int - $2::int / 8 FOR NO KEY UPDATE SKIP LOCKED
	), oldest AS MATERIALIZED (
		SELECT id, next_try_at, tries, {key} AS key
		FROM {table} WHERE state = 'pending' AND tenant = $1 AND next_try_at <= now()
			AND operation <> ALL (coalesce($6::text[], '{}')) AND id NOT IN (SELECT id FROM untried)
			AND ({key} IS NULL OR {key} NOT IN (TABLE hidden))
		ORDER BY next_try_at LIMIT $2::int - (SELECT count(*) FROM untried)
		FOR NO KEY UPDATE SKIP LOCKED
	), candidates AS MATERIALIZED (
		TABLE untried UNION ALL TABLE oldest
	), contenders AS (
		SELECT id, next_try_at AS place, key, true AS candidate FROM candidates
		WHERE key IS NOT NULL AND tries = 0
		UNION ALL
		SELECT id, next_try_at, {key}, false
		FROM {table} WHERE state = 'pending' AND tenant = $1 AND tries = 0
			AND next_try_at <= (SELECT max(next_try_at) FROM candidates WHERE key IS NOT NULL AND tries = 0)
			AND {key} IS NOT NULL AND id NOT IN (SELECT id FROM candidates)
		UNION ALL
		SELECT id, created_at, {key}, id IN (SELECT id FROM candidates)
		FROM {table} WHERE state = 'pending' AND tenant = $1 AND tries > 0
			AND {key} IS NOT NULL AND EXISTS (SELECT FROM candidates WHERE key IS NOT NULL)
	), chosen AS MATERIALIZED (
		SELECT id, next_try_at AS place, false AS ordered FROM candidates WHERE key IS NULL
		UNION ALL
		SELECT id, place, true FROM (
			SELECT id, place, row_number() OVER (PARTITION BY key ORDER BY place, id) AS rank,
				count(*) FILTER (WHERE candidate) OVER (PARTITION BY key) AS wanted
			FROM contenders) ranked
		WHERE rank <= wanted
	), due AS MATERIALIZED (
		SELECT chosen.*, o.*, pg_column_size(operation)::bigint
			+ coalesce(pg_column_size(payload), 0) + coalesce(pg_column_size(options), 0) AS stored
		FROM chosen, LATERAL (
			SELECT sent_at, operation, payload, options FROM {table} WHERE id = chosen.id LIMIT 1) o
	), measured AS MATERIALIZED (
		SELECT id, place, ordered, sent_at, octet_length(operation)::bigint
			+ coalesce(octet_length(payload::text), 0)
			+ coalesce(octet_length(options::text), 0) AS bytes
		FROM (SELECT *, sum(stored) OVER (ORDER BY place, id) AS total FROM due) summed
		WHERE total - stored < $4
	), batch AS (
		SELECT *, sum(bytes) OVER (ORDER BY place, id) - bytes AS bytes_before FROM measured
	), claimed AS (
		UPDATE {table} o SET tries = tries + 1, sent_at = coalesce(o.sent_at, now()),
			next_try_at = now() + make_interval(secs => $3),
			created_at = CASE WHEN ordered THEN place ELSE created_at END
		FROM batch WHERE o.id = batch.id AND bytes_before < $4
			AND CASE o.state WHEN 'pending' THEN true ELSE false END
		RETURNING batch.*, created_at, tries, operation, payload, options
	)
	SELECT id::text, tries, bytes,
		CASE WHEN bytes <= $5 THEN operation ELSE '' END,
		coalesce(CASE WHEN bytes <= $5 THEN payload::text END, ''),
		coalesce(CASE WHEN bytes <= $5 THEN nullif(options::text, 'null') END, '{}'),
		sent_at IS NOT NULL, coalesce(extract(epoch FROM now() - sent_at), 0)::float8,
		extract(epoch FROM now() - least(greatest(created_at, 'epoch'), now()))::float8
	FROM claimed ORDER BY place, id`

// claim returns up to n of a tenant's due rows, in the order in which to submit them, and hides
// them from other relays for the given time. It skips the operations in except, unless later rows
// of their sequences are due.
func (t *Table) claim(
	ctx context.Context, tenant string, except []string, n int, hide time.Duration,
) ([]row, error) {
	claimed, err := queryLocked(ctx, t, &t.claimTimeout, &tenant, pgx.RowToStructByPos[row], claimRows,
		tenant, n, hide.Seconds(), batchBytes, rowBytesMax, except)
	return claimed.rows, err
}
