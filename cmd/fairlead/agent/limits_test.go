package agent

import (
	"maps"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A row in the table of terms is enough for a term to be set, stored, shown and removed.
func TestEveryTermIsCarried(t *testing.T) {
	t.Parallel()
	d := startDev(t, nil)
	tenants := d.tenants()
	want := map[string]int64{}
	for _, info := range tenancy.AllTerms() {
		want[info.Name] = info.Max
	}
	_, err := tenants.CreateTenant(t.Context(), &fairleadv1.CreateTenantRequest{
		Id: "birch", Terms: want,
	})
	check(t, err)
	for _, info := range tenancy.AllTerms() {
		_, err := tenants.UpdateTenant(t.Context(), &fairleadv1.UpdateTenantRequest{
			Id: "acme", Terms: map[string]int64{info.Name: 1},
		})
		if err != nil {
			t.Errorf("%s: %v", info.Name, err)
		}
	}

	d.restart()
	tenants = d.tenants()
	birch, err := tenants.GetTenant(t.Context(), &fairleadv1.GetTenantRequest{Id: "birch"})
	if err != nil || !maps.Equal(birch.GetTenant().GetTerms(), want) {
		t.Errorf("created with %v, and after a restart there is %v, %v",
			want, birch.GetTenant().GetTerms(), err)
	}
	removals := map[string]int64{}
	for name := range want {
		removals[name] = 0
	}
	acme, err := tenants.UpdateTenant(t.Context(), &fairleadv1.UpdateTenantRequest{
		Id: "acme", Terms: removals,
	})
	if err != nil || len(acme.GetTenant().GetTerms()) != 0 {
		t.Errorf("after removing all terms: %v, %v", acme.GetTenant().GetTerms(), err)
	}
}

// Payloads and results of the maximum size pass through every layer, several to one worker. If the
// cell has a lower limit, an explanation replaces a larger result.
func TestMebibytePayloads(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("<", 1<<20)
	for name, tc := range map[string]struct {
		result  setting.Size
		message string
	}{
		"raised limit":  {1 << 20, ""},
		"default limit": {64 << 10, "result_bytes_max"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := startDev(t, func(cfg *Config) {
				cfg.Limits.Jobs.PayloadBytesMax, cfg.Limits.Jobs.ResultBytesMax = 1<<20, tc.result
			})
			ctx, c := t.Context(), d.client("acme")
			var ids []string
			for range 6 {
				got, err := c.Submit(ctx, client.Job{
					Operation: "echo", Payload: client.Bytes("text/plain", []byte(large)),
				})
				check(t, err)
				ids = append(ids, got.ID)
			}
			above := client.Job{
				Operation: "echo", Payload: client.Bytes("text/plain", []byte(large+"x")),
			}
			_, err := c.Submit(ctx, above)
			if err == nil || !strings.Contains(err.Error(), "1048577") {
				t.Errorf("one byte more gives %v", err)
			}
			d.startEchoWorker()
			for _, id := range ids {
				job := d.wait(id)
				if job.GetState() != fairleadv1.JobState_JOB_STATE_SUCCEEDED ||
					!strings.Contains(job.GetResultError(), tc.message) {
					t.Fatalf("the job is %v (%s)", job.GetState(), job.GetResultError())
				}
				if got := job.GetResult().GetData(); tc.message == "" && string(got) != large {
					t.Errorf("the result of %d bytes differs from the payload", len(got))
				}
			}
		})
	}
}
