//go:build linux

package external

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
)

// goHelper inserts rows with pgx and database/sql, and compares the jobs.
func goHelper(t *testing.T, w *outboxFixture) {
	w.relay()
	ctx := t.Context()
	row := func(payload any) client.OutboxRow {
		op := client.Operation[any, any]{
			Name: "mail", Class: cell.ClassBatch, Priority: time.Minute,
		}
		job := op.Job(payload)
		job.DeadlineAfter, job.Labels = time.Hour, map[string]string{"a": "b"}
		return client.OutboxRow{Tenant: "acme", Job: job}
	}
	want := map[string]string{}
	for _, commit := range []bool{false, true} {
		tx, err := w.db.Begin(ctx)
		must(t, err)
		id, err := client.InsertOutbox(ctx, tx.Exec, row(int64(9007199254740993)))
		must(t, err)
		if commit {
			want[id] = "9007199254740993"
			must(t, tx.Commit(ctx))
		} else {
			must(t, tx.Rollback(ctx))
		}
	}
	db := stdlib.OpenDBFromPool(w.db)
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	must(t, err)
	binary := row([]byte("\x00\xff"))
	for range 2 { // the second row has the first one's key
		binary.Job.IdempotencyKey, err = client.InsertOutbox(ctx, tx.ExecContext, binary)
		must(t, err)
	}
	must(t, tx.Commit())
	want[binary.Job.IdempotencyKey] = "\x00\xff"

	w.audit("acme")
	ids := w.column("job_id", "state = 'submitted'")
	if len(ids) != len(want) {
		t.Fatalf("%d rows were submitted; errors: %v", len(ids), w.column("error", "error <> ''"))
	}
	for _, id := range ids {
		job, err := w.server.Client("acme").Get(ctx, id)
		must(t, err)
		if string(client.PayloadOf(job.GetPayload()).Body()) != want[job.GetIdempotencyKey()] ||
			cell.Class(job.GetClass()) != cell.ClassBatch || job.GetLabels()["a"] != "b" {
			t.Errorf("the job is %v", job)
		}
	}
}

// tenantIDs relays a row for each tenant in the SDKs' table. All SDKs write the ID as it is given.
func tenantIDs(t *testing.T, w *outboxFixture) {
	text, err := os.ReadFile("../sdk/testdata/tenants.json")
	must(t, err)
	var table map[string]string
	must(t, json.Unmarshal(text, &table))

	for given := range table {
		row := client.OutboxRow{Tenant: given, Job: client.Job{Operation: "mail"}}
		_, err := client.InsertOutbox(t.Context(), w.db.Exec, row)
		must(t, err)
	}
	w.relay()
	w.untilNone("state = 'pending'")

	application := w.server.Client("application")
	for _, stored := range table {
		if n, err := application.ForTenant(stored).Count(t.Context(), client.Filter{}); n != 1 {
			t.Errorf("%q has %d jobs: %v", stored, n, err)
		}
	}
}
