//go:build linux

package external

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// At the start of a flood, the table's statistics show no pending rows. The relay must still not
// scan the table for each batch, or read large rows that do not fit in the batch.
func TestFloodIsReadOnce(t *testing.T) {
	testenv.NeedFull(t, "it fills a database of its own")
	t.Parallel()
	w := newOutboxFixture(t, startPostgres(t))
	const flood, large, blocksEach = 30_000, 40, 80
	w.exec(insertRows, "acme", 100)
	w.exec(`UPDATE fairlead_outbox SET state = 'submitted', marked_at = now();
		ALTER TABLE fairlead_outbox SET (autovacuum_enabled = off), ALTER payload SET STORAGE EXTERNAL;
		ANALYZE fairlead_outbox`)
	w.exec(`INSERT INTO fairlead_outbox (tenant, operation, next_try_at)
		SELECT 'acme', 'a', now() + interval '1 day' FROM generate_series(1, $1::int)`, flood)
	w.exec(`INSERT INTO fairlead_outbox (tenant, operation, payload) SELECT 'globex', 'a',
		to_json(repeat('x', 8000 * $2::int)) FROM generate_series(1, $1::int)`, large, blocksEach)
	w.db.Reset() // sessions report their counts as they end
	began, relay := time.Now(), w.relay()
	w.untilNone("tenant = 'globex' AND state = 'pending'")
	relay.Terminate(patience)
	var updated, scanned, blocks int
	harness.Eventually(t, patience, "the relay's work is counted", func() bool {
		must(t, w.db.QueryRow(t.Context(), `
			SELECT n_tup_upd, seq_tup_read, toast_blks_hit + toast_blks_read
			FROM pg_stat_user_tables JOIN pg_statio_user_tables USING (relname)
			WHERE relname = 'fairlead_outbox'`).Scan(&updated, &scanned, &blocks))
		return updated >= 100+2*large
	})
	// The relay counts its backlog at the start, and then at most every 15 s.
	counts := 1 + int(time.Since(began)/(15*time.Second))
	if scanned >= (counts+1)*flood || blocks > 15*large*blocksEach {
		t.Errorf("%d rows were scanned, and %d blocks of payloads were touched", scanned, blocks)
	}
}
