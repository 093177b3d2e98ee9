package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// The control plane sends terms by name. The cell stores all known ones and rejects unknown ones.
func TestTermsReachTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		var want tenancy.Terms
		for _, info := range tenancy.AllTerms() {
			want.Set(info.Term, info.Max)
		}
		promise := &fairleadv1.TenantPromise{
			Tenant: "acme", Weight: 1000, Epoch: 2, Terms: want.ByName(),
		}
		configure := func() error {
			_, err := w.Tenancy().Configure(t.Context(), &fairleadv1.ConfigureRequest{
				Tenants: []*fairleadv1.TenantPromise{promise},
			})
			return err
		}
		if err := configure(); err != nil {
			t.Fatal(err)
		}
		w.View(func(v replica.View) {
			got := v.State.Tenant("acme").Policy.Terms
			if got != want {
				t.Errorf("the state has %v, want %v", got, want)
			}
		})
		promise.Epoch, promise.Terms["of_later"] = 3, 1
		if err := configure(); rejection.From(err).GetField() != "tenants[0].terms" {
			t.Errorf("an unknown term: %v", err)
		}
	})
}

// A tenant's payload and result limits override the cell's in both directions, immediately and
// after a failover.
func TestPayloadTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, func(c *cellserver.Config) {
			c.Admit.PayloadBytesMax, c.Admit.ResultBytesMax = 100, 100
		})
		epoch := cell.Epoch(1)
		set := func(payload, result int64) {
			t.Helper()
			epoch++
			p := tenancy.TenantPolicy{Tenant: "acme", Weight: 1000, Epoch: epoch}
			p.Terms.Set(tenancy.TermPayloadBytesMax, payload)
			p.Terms.Set(tenancy.TermResultBytesMax, result)
			if err := w.Configure(t.Context(), nil, []tenancy.TenantPolicy{p}); err != nil {
				t.Fatal(err)
			}
		}
		text := func(n int) string { return `"` + strings.Repeat("x", n-2) + `"` }
		bounded := func(what string, payload, result int) {
			t.Helper()
			spec := func(n int) *fairleadv1.SubmitRequest {
				return &fairleadv1.SubmitRequest{
					Job: &fairleadv1.JobSpec{Operation: "op", Payload: jsonPayload(text(n))},
				}
			}
			_, err := w.Jobs().Submit(w.acme, spec(payload+1))
			wantRejection(t, what+": a payload above", err, connect.CodeInvalidArgument,
				rejection.ReasonBadField, "job.payload")
			if _, err := w.Jobs().Submit(w.acme, spec(payload)); err != nil {
				t.Errorf("%s: a payload at the limit: %v", what, err)
			}
			w.submit(w.acme, spec(payload).GetJob())
			for _, size := range []int{result + 1, result} {
				l := w.leaseOne(w.worker, "s", "op")
				w.reportOne(succeeded(l, text(size)))
				if j := w.job(w.acme, l.GetJobId()); (j.GetResultError() != "") != (size > result) {
					t.Errorf("%s: a result of %d bytes left %v", what, size, j)
				}
			}
		}
		bounded("the cell's", 100, 100)
		set(1000, 50)
		bounded("the tenant's limit", 1000, 50)
		w.Follow()
		if err := w.Lead(w.log); err != nil {
			t.Fatal(err)
		}
		bounded("the tenant's limit, after a failover", 1000, 50)
		set(0, 0)
		bounded("taken away", 100, 100)
	})
}

// Jobs with the largest payloads and results fit into log entries, also during a migration.
func TestLargestJobsMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, func(c *cellserver.Config) {
			c.Admit.PayloadBytesMax, c.Admit.ResultBytesMax = 1<<20, 1<<20
		})
		w, text := p.owner(batch), `"`+strings.Repeat("x", 1<<20-2)+`"`
		var specs []*fairleadv1.JobSpec
		for range 3 {
			specs = append(specs, &fairleadv1.JobSpec{
				Operation: "op", Class: batch, Payload: jsonPayload(text),
			})
		}
		resp, err := w.Jobs().SubmitBatch(w.acme, &fairleadv1.SubmitBatchRequest{Jobs: specs})
		if err != nil {
			t.Fatal(err)
		}
		for range specs {
			l := w.leaseOne(w.worker, "s", "op")
			r := w.report(w.worker, &fairleadv1.ReportRequest{
				Session: "s", Outcomes: []*fairleadv1.Outcome{succeeded(l, text)},
			})
			if r.GetResults()[0].GetRejection() != nil {
				t.Error(r)
			}
		}
		p.stage(batch)
		p.copy(batch, 1<<20)
		p.switchOver(batch)
		for _, r := range resp.GetResults() {
			j := p.owner(batch).job(w.acme, r.GetJobId())
			if j.GetPayload().GetJson() != text || j.GetResult().GetJson() != text {
				t.Errorf("%s has a different payload, in state %v", r.GetJobId(), j.GetState())
			}
		}
	})
}
