package client

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestOperationResult(t *testing.T) {
	op := Operation[int, []int]{Name: "split"}
	result, _ := JSON([]int{1, 2}).Proto()
	job := &fairleadv1.Job{
		Operation: "split", State: fairleadv1.JobState_JOB_STATE_SUCCEEDED, Result: result,
	}
	if got, err := op.Result(job); err != nil || len(got) != 2 {
		t.Errorf("got %v, %v", got, err)
	}
	job.State, job.Error = fairleadv1.JobState_JOB_STATE_FAILED, "out of paper"
	if _, err := op.Result(job); err == nil || !strings.Contains(err.Error(), job.GetError()) {
		t.Errorf("a failed job gives %v", err)
	}
}

func TestMissingResultIsNotAnEmptyOne(t *testing.T) {
	op := Operation[int, []byte]{Name: "export"}

	for _, c := range []struct {
		job          *fairleadv1.Job
		reason, text string
	}{
		{&fairleadv1.Job{ResultError: "a Set"}, "RESULT_NOT_STORED", "a Set"},
		{&fairleadv1.Job{ResultExpired: true}, "RESULT_EXPIRED", "no longer kept"},
	} {
		c.job.Operation, c.job.State = op.Name, fairleadv1.JobState_JOB_STATE_SUCCEEDED
		_, err := op.Result(c.job)
		if !errors.Is(err, ErrNotFound) || AsError(err).Reason != c.reason ||
			!strings.Contains(err.Error(), c.text) {
			t.Errorf("%v gives %v", c.job, err)
		}
	}
}

func TestOperationWithoutAResultLosesNone(t *testing.T) {
	op := Operation[int, struct{}]{Name: "send"}
	_, err := op.Result(&fairleadv1.Job{
		Operation: op.Name, State: fairleadv1.JobState_JOB_STATE_SUCCEEDED, ResultExpired: true,
	})
	if err != nil {
		t.Error(err)
	}
}

func TestDevKeysStayOnThisMachine(t *testing.T) {
	dir := t.TempDir()
	const credentials = `{"addr": "http://127.0.0.1:1", "keys": [
		{"name": "application", "secret": "a"}, {"name": "acme", "tenant": "acme", "secret": "b"}]}`
	path := filepath.Join(dir, "credentials.json")
	if err := os.WriteFile(path, []byte(credentials), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ADDR", "TOKEN", "TOKEN_FILE", "TENANT"} {
		t.Setenv("FAIRLEAD_"+name, "")
	}
	t.Setenv("FAIRLEAD_DEV_DIR", dir)
	if cfg, err := ConfigFromEnv(); err != nil || cfg.Token != "a" || cfg.Tenant != "acme" {
		t.Errorf("got %+v, %v", cfg, err)
	}
	t.Setenv("FAIRLEAD_ADDR", "https://jobs.invalid")
	if _, err := ConfigFromEnv(); !errors.Is(err, ErrInvalid) {
		t.Errorf("with another machine: %v", err)
	}
	t.Setenv("FAIRLEAD_TOKEN_FILE", filepath.Join(dir, "absent"))
	if _, err := ConfigFromEnv(); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the token file: %v", err)
	}

	t.Setenv("FAIRLEAD_TOKEN_FILE", path)
	if err := os.Truncate(path, credentialFileBytesMax+1); err != nil {
		t.Fatal(err)
	}
	if _, err := ConfigFromEnv(); !errors.Is(err, ErrInvalid) {
		t.Errorf("with a huge token file: %v", err)
	}
}

func TestOutboxRejectsBadRowsBeforeTheInsert(t *testing.T) {
	exec := func(context.Context, string, ...any) (int, error) { return 0, io.EOF }
	job := Job{Operation: "op"}
	for field, row := range map[string]OutboxRow{
		"tenant":              {Job: job},
		"table":               {Tenant: "a", Job: job, Table: "my table"},
		"job.operation":       {Tenant: "a"},
		"job.idempotency_key": {Tenant: "a", Job: Job{Operation: "op", IdempotencyKey: "order-1"}},
		"payload":             {Tenant: "a", Job: Job{Operation: "op", Payload: JSON(exec)}},
	} {
		if _, err := InsertOutbox(t.Context(), exec, row); AsError(err).Field != field {
			t.Errorf("%s: %v", field, err)
		}
	}
	_, err := InsertOutbox(t.Context(), exec, OutboxRow{Tenant: "a", Job: job})
	if !errors.Is(err, io.EOF) {
		t.Errorf("the database's error became %v", err)
	}
}
