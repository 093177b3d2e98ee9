package cellserver_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellnode"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/crypt"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const secretText = "4111-1111-1111-1111"

func ringOf(t *testing.T, masters ...byte) *crypt.Ring {
	t.Helper()
	var lines []string
	for _, b := range masters {
		lines = append(lines, base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{b}, 32)))
	}
	ring, err := crypt.ParseRing([]byte(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return ring
}

// giveKey configures acme's data key, wrapped by the ring's first master key. It creates a key if
// none is given.
func (w *testCell) giveKey(ring *crypt.Ring, was tenancy.DataKey) (tenancy.DataKey, error) {
	w.t.Helper()
	k, err := ring.Wrap("acme", was)
	if err != nil {
		w.t.Fatal(err)
	}
	policy := tenancy.TenantPolicy{Tenant: "acme", Weight: cell.WeightDefault, Epoch: 1, DataKey: k}
	return k, w.Configure(w.t.Context(), nil, []tenancy.TenantPolicy{policy})
}

func (w *testCell) mustGiveKey(ring *crypt.Ring, was tenancy.DataKey) tenancy.DataKey {
	w.t.Helper()
	k, err := w.giveKey(ring, was)
	if err != nil {
		w.t.Fatal(err)
	}
	return k
}

func (w *testCell) wantNoSecret() {
	w.t.Helper()
	for _, data := range append(w.log.proposed(), w.saved()) {
		if bytes.Contains(data, []byte(secretText)) {
			w.t.Errorf("stored in the clear: %q", data)
		}
	}
}

// Every response returns payloads and results in plaintext, and no stored data contains the
// plaintext.
func TestEveryPathEncrypts(t *testing.T) {
	for _, sent := range []*fairleadv1.Payload{
		{
			Body:        &fairleadv1.Payload_Json{Json: `"` + secretText + `"`},
			ContentType: "application/json",
		},
		{Body: &fairleadv1.Payload_Data{Data: []byte(secretText)}, ContentType: "text/plain"},
		{Body: &fairleadv1.Payload_Data{}, ContentType: "application/octet-stream"},
		nil,
	} {
		synctest.Test(t, func(t *testing.T) {
			ring := ringOf(t, 1)
			w := startCell(t, func(c *cellserver.Config) { c.MasterKeys = ring })
			w.mustGiveKey(ring, "")
			same := func(what string, got *fairleadv1.Payload, err error) {
				if err != nil || !proto.Equal(got, sent) {
					t.Errorf("%s has %v (%v), want %v", what, got, err, sent)
				}
			}
			spec := &fairleadv1.JobSpec{
				Operation: "op", Payload: sent, Labels: map[string]string{"a": "b"},
			}
			id, other := w.submit(w.acme, spec), w.submit(w.acme, spec)
			l := w.leaseOne(w.worker, "s", "op")
			same("a lease", l.GetPayload(), nil)
			next := w.report(w.worker, &fairleadv1.ReportRequest{
				Session: "s", MaxJobs: 1, Outcomes: []*fairleadv1.Outcome{{
					JobId: id, Token: l.GetToken(),
					Result: &fairleadv1.Outcome_Success{Success: &fairleadv1.Success{Result: sent}},
				}},
			}).GetLeases()
			if len(next) != 1 || next[0].GetLabels()["a"] != "b" {
				t.Fatalf("the report's leases: %v", next)
			}
			same("a report's lease", next[0].GetPayload(), nil)
			cancelled, err := w.Jobs().CancelJob(w.acme, &fairleadv1.CancelJobRequest{JobId: other})
			same("a cancelled job", cancelled.GetJob().GetPayload(), err)
			w.wantNoSecret()

			w = w.restored(bytes.NewReader(w.saved()))
			same("a job", w.job(w.acme, id).GetPayload(), nil)
			same("a job's result", w.job(w.acme, id).GetResult(), nil)
			ended, err := w.Jobs().WaitJobs(w.acme, &fairleadv1.WaitJobsRequest{
				JobIds: []string{id},
			})
			same("an awaited result", ended.GetJobs()[0].GetResult(), err)
			list, err := w.Jobs().ListJobs(w.acme, &fairleadv1.ListJobsRequest{Whole: true})
			same("a listed result", list.GetJobs()[1].GetResult(), err)
		})
	}
}

// Idempotency keys that predate the data key still work, and later bodies are hashed with the data
// key.
func TestIdempotencyAcrossEncryption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := ringOf(t, 1)
		w := startCell(t, func(c *cellserver.Config) { c.MasterKeys = ring })
		spec := func(key, body string) *fairleadv1.JobSpec {
			return &fairleadv1.JobSpec{
				Operation: "op", IdempotencyKey: key, Payload: jsonPayload(body),
			}
		}
		before := w.submit(w.acme, spec("before", "1"))
		w.mustGiveKey(ring, "")
		after := w.submit(w.acme, spec("after", "2"))
		if w.submit(w.acme, spec("before", "1")) != before ||
			w.submit(w.acme, spec("after", "2")) != after {
			t.Error("a repeated submission made another job")
		}
		if _, err := w.Jobs().Submit(w.acme,
			&fairleadv1.SubmitRequest{Job: spec("after", "3")}); err == nil {
			t.Error("a different payload was accepted as a duplicate")
		}
		guess, _ := cellserver.BodyHash(spec("after", "2"), nil)
		if bytes.Contains(w.saved(), guess[:]) {
			t.Error("the stored hash confirms a guess of the payload")
		}
		if got := w.job(w.acme, before).GetPayload().GetJson(); got != "1" {
			t.Errorf("the earlier job has %q", got)
		}
	})
}

func TestEncryptedTenantMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ring := ringOf(t, 1)
		p := openPair(t, func(c *cellserver.Config) { c.MasterKeys = ring })
		source, target := p.cells[0], p.cells[1]
		k := source.mustGiveKey(ring, "")
		source.submit(source.acme, &fairleadv1.JobSpec{
			Operation: "op", Class: batch, Payload: jsonPayload(`"` + secretText + `"`),
		})
		stage := &fairleadv1.StageLaneRequest{
			Move: p.move, Class: batch, Epoch: 1,
			Tenant: &fairleadv1.TenantPromise{
				Tenant: "acme", Weight: 1000, Epoch: 1, DataKey: string(k),
			},
		}
		if _, err := startEmptyCell(t, nil).Lanes().StageLane(t.Context(), stage); err == nil {
			t.Error("a cell without the master key is staged")
		}
		if _, err := target.Lanes().StageLane(t.Context(), stage); err != nil {
			t.Fatal(err)
		}
		p.track(batch)
		p.copy(batch, 0)
		p.fence(batch)
		p.copy(batch, 0)
		p.wantEqual(batch)
		p.commit(batch)
		l := target.leaseOne(target.worker, "s", "op")
		if !strings.Contains(l.GetPayload().GetJson(), secretText) {
			t.Errorf("the target leases %v", l)
		}
		target.wantNoSecret()
	})
}

func TestDataKeyIsGuarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) { c.MasterKeys = ringOf(t, 2, 1) })
		if _, err := w.giveKey(ringOf(t, 3), ""); !errors.As(err, new(*cell.FieldError)) {
			t.Errorf("a key of an unknown master key: %v", err)
		}
		k := w.mustGiveKey(ringOf(t, 1), "")
		id := w.submit(w.acme, &fairleadv1.JobSpec{Operation: "op", Payload: jsonPayload("1")})
		_, another := w.giveKey(ringOf(t, 1), "")
		none := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{{Tenant: "acme", Epoch: 9}})
		if another == nil || none == nil {
			t.Errorf("the key was replaced: by another %v, by none %v", another, none)
		}
		k = w.mustGiveKey(ringOf(t, 2, 1), k)

		cfg := w.config()
		cfg.MasterKeys = ringOf(t, 1)
		lacking, _ := cellnode.New(cfg)
		defer lacking.Close()
		if err := lacking.Restore(bytes.NewReader(w.saved())); err != nil {
			t.Fatal(err)
		}
		r, err := lacking.CheckDataKeys(t.Context())
		if !errors.As(r.Err, new(*crypt.MissingError)) {
			t.Errorf("a replica without the master key reports %+v, %v", r, err)
		}

		// Closing drops the key before any job is removed.
		if w.job(w.acme, id).GetPayload().GetJson() != "1" ||
			!bytes.Contains(w.saved(), []byte(k)) {
			t.Fatal("the rewrapped key is not in use")
		}
		resp, err := w.Erasure().CloseTenant(t.Context(),
			&fairleadv1.CloseTenantRequest{Tenant: "acme", Epoch: erasedAt})
		_, keyErr := w.Keyring().KeyOf("acme")
		if resp.GetRecords().GetJobs() != 1 || bytes.Contains(w.saved(), []byte(k)) ||
			!errors.Is(keyErr, engine.ErrTenantUnknown) {
			t.Errorf("the key outlives the closing: %v, %v", resp, err)
		}
	})
}
