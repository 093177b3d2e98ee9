//go:build linux

package external

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
)

// insertSequenced adds the rows $1 to $2 in five sequences. A label numbers them.
const insertSequenced = `INSERT INTO fairlead_outbox (tenant, operation, options)
	SELECT 'acme', 'post', jsonb_build_object('sequence', 's' || n % 5, 'labels', json_build_object('n', n::text))
	FROM generate_series($1::int, $2::int) n`

// sequencesKeepTheirOrder relays through rate limits, with competing relays and a dead one, on a
// table from before sequences.
func sequencesKeepTheirOrder(t *testing.T, w *outboxFixture) {
	w.exec("DROP INDEX fairlead_outbox_ordered")
	w.cli("tenant", "update", "acme", "--submit-rate=300", "--submit-burst=40")
	w.exec(insertSequenced, 1, 300)
	w.exec(`INSERT INTO fairlead_outbox (tenant, operation, options)
		VALUES ('acme', 'post', '{"sequence": "s0", "priority": 999999}')`)
	w.exec(insertSequenced, 301, 600)
	// Simulate a dead relay's claim, which hides the first rows until after the later ones are due.
	w.exec(`UPDATE fairlead_outbox SET tries = 1, created_at = next_try_at,
		next_try_at = now() + interval '1 s' WHERE options->'labels'->>'n' IN ('1', '6', '2')`)
	for _, size := range []string{"7", "64", "500"} {
		w.relay("--batch-size=" + size)
	}
	w.audit("acme")
	order := map[string][]int{}
	for job, err := range w.server.Client("acme").List(t.Context(), client.Filter{PageSize: 500}) {
		must(t, err)
		n, _ := strconv.Atoi(job.GetLabels()["n"])
		order[job.GetSequence()] = append(order[job.GetSequence()], -n) // the list is newest first
	}
	for i := range 5 {
		if got := order[fmt.Sprint("s", i)]; len(got) != 120 || !slices.IsSorted(got) {
			t.Errorf("sequence %d was accepted as %v", i, got)
		}
	}
	if failed := w.count("state = 'failed'"); failed != 1 {
		t.Errorf("%d rows failed", failed)
	}
}

// blockedSequence checks that a row that must wait holds back its own sequence only, and that the
// other new job fields pass through the table.
func blockedSequence(t *testing.T, w *outboxFixture) {
	insert := func(job client.Job) {
		_, err := client.InsertOutbox(t.Context(), w.db.Exec, client.OutboxRow{
			Tenant: "acme", Job: job,
		})
		must(t, err)
	}
	insert(client.Job{Operation: "first", Sequence: "blocked", BatchID: "later"})
	for range 20 {
		insert(client.Job{Operation: "behind", Sequence: "blocked"})
	}
	insert(client.Job{Operation: "free", Sequence: "other", Callback: client.Callback{
		URL: "https://example.com/hook", Secret: "0123456789abcdef",
		SecondSecret:  "fedcba9876543210",
		Authorization: "Bearer x",
	}})
	for range 3 {
		insert(client.Job{Operation: "free", UniqueKey: "doc", UniquePolicy: client.UniqueReplace})
		insert(client.Job{Operation: "free", UniqueKey: "once"})
	}
	w.exec(`INSERT INTO fairlead_outbox (tenant, operation, options) VALUES ('acme', 'orphan',
		'{"batchId": "later", "batchParent": "malformed"}')`)
	w.relay("--batch-size=4")
	w.untilNone("operation = 'free' AND state <> 'submitted' OR " +
		"operation = 'orphan' AND state <> 'failed'")
	if n := w.count("operation = 'behind' AND state <> 'pending'"); n != 0 {
		t.Errorf("%d rows overtook the first", n)
	}
	if ids := w.column("DISTINCT job_id", "options->>'uniqueKey' = 'once'"); len(ids) != 1 {
		t.Errorf("one unique key made the jobs %v", ids)
	}
	w.cli("batch", "create", "later", "--tenant=acme")
	w.untilNone("state = 'pending'")
	head, err := w.server.Client("acme").Explain(t.Context(),
		w.column("job_id", "operation = 'behind'")[0])
	must(t, err)
	if !slices.Equal(head.GetHolders(), w.column("job_id", "operation = 'first'")) {
		t.Errorf("a later row is explained as %v", head)
	}
}
