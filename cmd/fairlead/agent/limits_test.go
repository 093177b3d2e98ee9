package agent_test

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// tenantsOf returns an operator's client for the tenant service of a process.
func tenantsOf(t *testing.T, a *agent.Agent) fairleadv1connect.TenantServiceClient {
	t.Helper()
	conn, err := client.Dial(client.Config{
		Addr: a.Addr(), Token: client.Token(a.Credentials().Keys[0].Secret),
	})
	if err != nil {
		t.Fatal(err)
	}
	return fairleadv1connect.NewTenantServiceClient(conn.HTTP, conn.URL, conn.Options...)
}

// A row in the table of terms is enough for a term to be set, stored, shown and removed.
func TestEveryTermIsCarried(t *testing.T) {
	t.Parallel()
	cfg := agent.DefaultConfig(t.TempDir(), "127.0.0.1:0")
	cfg.SampleTenants = []string{"acme"}
	start := func() (*agent.Agent, fairleadv1connect.TenantServiceClient) {
		t.Helper()
		a, err := agent.Start(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		return a, tenantsOf(t, a)
	}
	a, tenants := start()
	want := map[string]int64{}
	for _, info := range tenancy.AllTerms() {
		want[info.Name] = info.Max
	}
	_, err := tenants.CreateTenant(t.Context(), &fairleadv1.CreateTenantRequest{
		Id: "birch", Terms: want,
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, info := range tenancy.AllTerms() {
		_, err := tenants.UpdateTenant(t.Context(), &fairleadv1.UpdateTenantRequest{
			Id: "acme", Terms: map[string]int64{info.Name: 1},
		})
		if err != nil {
			t.Errorf("%s: %v", info.Name, err)
		}
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a, tenants = start()
	defer a.Close()
	birch, err := tenants.GetTenant(t.Context(), &fairleadv1.GetTenantRequest{Id: "birch"})
	if err != nil || !maps.Equal(birch.GetTenant().GetTerms(), want) {
		t.Errorf("created with %v, and after a restart there is %v, %v",
			want, birch.GetTenant().GetTerms(), err)
	}
	taken := map[string]int64{}
	for name := range want {
		taken[name] = 0
	}
	acme, err := tenants.UpdateTenant(t.Context(), &fairleadv1.UpdateTenantRequest{
		Id: "acme", Terms: taken,
	})
	if err != nil || len(acme.GetTenant().GetTerms()) != 0 {
		t.Errorf("after removing all terms: %v, %v", acme.GetTenant().GetTerms(), err)
	}
}

// Payloads and results of the maximum size pass through every layer, several to one worker. If the
// cell has a lower limit, a larger result fails the job permanently with an explanation.
func TestMebibytePayloads(t *testing.T) {
	large := strings.Repeat("<", 1<<20)
	for name, tc := range map[string]struct {
		result setting.Size
		want   fairleadv1.JobState
	}{
		"all may be as large":   {1 << 20, fairleadv1.JobState_JOB_STATE_SUCCEEDED},
		"results as they stand": {64 << 10, fairleadv1.JobState_JOB_STATE_FAILED},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := agent.DefaultConfig(t.TempDir(), "127.0.0.1:0")
			cfg.SampleTenants = []string{"acme"}
			cfg.Limits.Jobs.PayloadBytesMax, cfg.Limits.Jobs.ResultBytesMax = 1<<20, tc.result
			a, err := agent.Start(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer a.Close()
			keys := map[string]client.Token{}
			for _, k := range a.Credentials().Keys {
				keys[k.Name] = client.Token(k.Secret)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c := newClient(t, a, keys["acme"])
			var ids []string
			for range 6 {
				got, err := c.Submit(ctx, client.Job{
					Operation: "echo", Payload: client.Bytes("text/plain", []byte(large)),
				})
				if err != nil {
					t.Fatal(err)
				}
				ids = append(ids, got.ID)
			}
			above := client.Job{
				Operation: "echo", Payload: client.Bytes("text/plain", []byte(large+"x")),
			}
			_, err = c.Submit(ctx, above)
			if err == nil || !strings.Contains(err.Error(), "1048577") {
				t.Errorf("one byte more gives %v", err)
			}
			stop := echo(ctx, t, a, keys["worker"])
			for _, id := range ids {
				job, err := c.Wait(ctx, id)
				if err != nil {
					t.Fatal(err)
				}
				if job.GetState() != tc.want ||
					tc.want == fairleadv1.JobState_JOB_STATE_SUCCEEDED &&
						string(job.GetResult().GetData()) != large ||
					tc.want == fairleadv1.JobState_JOB_STATE_FAILED &&
						!strings.Contains(job.GetError(), "result_bytes_max") {
					t.Errorf("%v with a result of %d bytes: %s",
						job.GetState(), len(job.GetResult().GetData()), job.GetError())
				}
			}
			stop()
		})
	}
}

// echo runs a worker that returns each job's payload, and returns a function that stops it.
func echo(ctx context.Context, t *testing.T, a *agent.Agent, token client.Token) (stop func()) {
	t.Helper()
	reg := worker.NewRegistry()
	err := reg.Add("echo", func(_ context.Context, task *worker.Task) (client.Payload, error) {
		return task.Payload, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	w, err := worker.New(worker.Config{
		Client: client.Config{Addr: a.Addr(), Token: token}, Slots: 6,
	}, reg)
	if err != nil {
		t.Fatal(err)
	}
	run, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- w.Run(run) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}
