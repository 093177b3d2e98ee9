package access

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

const firstUseTenantsMax = "_FIRST_USE_TENANTS_MAX=150"

func TestFirstUseInDev(t *testing.T) {
	testenv.NeedFull(t, "it starts a second server")
	t.Parallel()
	s := harness.NewServer(t, harness.Config{Env: []string{"FAIRLEAD_DEV" + firstUseTenantsMax}})
	s.Start()
	testFirstUse(t, s.ClientConfig("admin"))
}

func TestFirstUseInCluster(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1},
		Each: func(a *harness.Agent) {
			if a.Role == "control" {
				a.Env = append(a.Env, "FAIRLEAD_AGENT"+firstUseTenantsMax)
			}
		},
	})
	testFirstUse(t, c.ClientConfig("admin"))
}

// platform is a running server that creates tenants by first use.
type platform struct {
	t      *testing.T
	config client.Config
	admin  *client.Conn
}

func testFirstUse(t *testing.T, config client.Config) {
	t.Helper()
	admin := must(client.Dial(config))
	t.Cleanup(admin.Close)
	t.Run("only accepted work", func(t *testing.T) {
		platform{t, config, admin}.testAcceptedWork()
	})
	t.Run("organizations", func(t *testing.T) { platform{t, config, admin}.testPrefixes() })
	t.Run("reused id", func(t *testing.T) { platform{t, config, admin}.testReusedID() })
	t.Run("limit per key", func(t *testing.T) { platform{t, config, admin}.testKeyLimit() })
}

// newKey returns a function that connects with a new API key on behalf of a tenant.
func (p platform) newKey(organization string) func(tenant string) *client.Conn {
	key := must(rpc.NewKeyServiceClient(p.admin.HTTP, p.admin.URL).CreateKey(p.t.Context(),
		&pb.CreateKeyRequest{
			Organization: organization, Scopes: []pb.Scope{pb.Scope_SCOPE_SUBMIT},
		}))
	dial := func(tenant string) *client.Conn {
		cfg := p.config
		cfg.Token, cfg.Tenant = client.Token(key.GetSecret()), tenant
		conn := must(client.Dial(cfg))
		p.t.Cleanup(conn.Close)
		return conn
	}
	conn := dial("nobody")
	harness.Eventually(p.t, time.Minute, "the gateway knows the key", func() bool {
		_, err := rpc.NewUsageServiceClient(conn.HTTP, conn.URL).GetUsage(p.t.Context(),
			&pb.GetUsageRequest{})
		return connect.CodeOf(err) == connect.CodeNotFound
	})
	return dial
}

func (p platform) submit(
	conn *client.Conn, job *pb.JobSpec, options ...connect.ClientOption,
) error {
	jobs := rpc.NewJobServiceClient(conn.HTTP, conn.URL, options...)
	_, err := jobs.Submit(p.t.Context(), &pb.SubmitRequest{Job: job})
	return err
}

func (p platform) exists(tenant string) bool {
	tenants := rpc.NewTenantServiceClient(p.admin.HTTP, p.admin.URL)
	_, err := tenants.GetTenant(p.t.Context(), &pb.GetTenantRequest{Id: tenant})
	return err == nil
}

func (p platform) testAcceptedWork() {
	t, ctx, as := p.t, p.t.Context(), p.newKey("")
	must(rpc.NewPlanServiceClient(p.admin.HTTP, p.admin.URL).CreatePlan(ctx, &pb.CreatePlanRequest{
		Id: "free", Default: true,
		Settings: map[string]string{"quotas": "jobs=0,per=day,operation=paid"},
	}))
	valid, old := &pb.JobSpec{Operation: "op"}, as("old")
	if err := p.submit(old, valid); err != nil {
		t.Fatal(err)
	}
	invalid := []*pb.JobSpec{
		nil,
		{Operation: "not valid"},
		{Operation: "paid"},
		{Operation: "op", BatchId: "none"},
		{
			Operation: "op",
			After:     &pb.After{JobIds: []string{"0194f5a2-7b3c-7def-8123-456789abcdef"}},
		},
		{Operation: "op", Budgets: map[string]int32{"none": 1}},
		{Operation: "op", Payload: &pb.Payload{Body: &pb.Payload_Data{Data: make([]byte, 2<<20)}}},
	}
	protocols := []connect.ClientOption{
		connect.WithClientOptions(), connect.WithProtoJSON(), connect.WithGRPC(),
		connect.WithSendGzip(),
	}
	for i, option := range testenv.Size(protocols[:1], protocols) {
		id := fmt.Sprint("new-", i)
		conn := as(id)
		for _, job := range invalid {
			got, want := p.submit(conn, job, option), p.submit(old, job, option)
			if got == nil || connect.CodeOf(got) != connect.CodeOf(want) ||
				rejection.From(got).GetReason() != rejection.From(want).GetReason() {
				t.Errorf("a new tenant gets %v, and an existing one %v", got, want)
			}
		}
		resp := must(rpc.NewJobServiceClient(conn.HTTP, conn.URL, option).
			SubmitBatch(ctx, &pb.SubmitBatchRequest{Jobs: invalid[1:]}))
		accepted := func(r *pb.SubmitResult) bool { return r.GetRejection() == nil }
		if len(resp.GetResults()) != len(invalid)-1 ||
			slices.ContainsFunc(resp.GetResults(), accepted) {
			t.Errorf("the results of invalid jobs: %v", resp)
		}
		schedules := rpc.NewScheduleServiceClient(conn.HTTP, conn.URL, option)
		dry := must(schedules.CreateSchedule(ctx, &pb.CreateScheduleRequest{
			Id: "s", DryRun: true, Spec: &pb.ScheduleSpec{Cron: "0 3 * * *", Job: valid},
		}))
		_, badSchedule := schedules.CreateSchedule(ctx, &pb.CreateScheduleRequest{
			Id: "s", Spec: &pb.ScheduleSpec{Cron: "never", Job: valid},
		})
		_, badBatch := rpc.NewBatchServiceClient(conn.HTTP, conn.URL, option).
			CreateBatch(ctx, &pb.CreateBatchRequest{})
		if len(dry.GetSchedule().GetStatus().GetNextTimes()) == 0 || badSchedule == nil ||
			badBatch == nil {
			t.Errorf("the dry run: %v; the invalid schedule: %v; the batch: %v",
				dry, badSchedule, badBatch)
		}
		if p.exists(id) {
			t.Errorf("dry runs and rejected requests created %s", id)
		}
		resp = must(rpc.NewJobServiceClient(conn.HTTP, conn.URL, option).
			SubmitBatch(ctx, &pb.SubmitBatchRequest{Jobs: []*pb.JobSpec{invalid[1], valid}}))
		if !accepted(resp.GetResults()[1]) || !p.exists(id) {
			t.Errorf("a valid job did not create %s: %v", id, resp)
		}
	}
}

func (p platform) testPrefixes() {
	t, job := p.t, &pb.JobSpec{Operation: "op"}
	organizations := rpc.NewOrganizationServiceClient(p.admin.HTTP, p.admin.URL)
	must(organizations.CreateOrganization(t.Context(), &pb.CreateOrganizationRequest{Id: "group"}))
	group, application := p.newKey("group"), p.newKey("")
	rejected := func(as func(string) *client.Conn, tenant string) {
		t.Helper()
		err := p.submit(as(tenant), job)
		if connect.CodeOf(err) != connect.CodeNotFound || p.exists(tenant) {
			t.Errorf("first use of %s: %v", tenant, err)
		}
	}
	rejected(group, "1042")
	rejected(group, "group-1")
	must(organizations.UpdateOrganization(t.Context(),
		&pb.UpdateOrganizationRequest{Id: "group", TenantPrefix: new("group-")}))
	rejected(group, "1042")
	rejected(application, "group-2")
	if err := p.submit(group("group-1"), job); err != nil {
		t.Errorf("first use under the prefix: %v", err)
	}
	// The organization cannot distinguish a foreign tenant from a missing one.
	other, none := p.submit(group("old"), nil), p.submit(group("odd"), nil)
	if strings.ReplaceAll(other.Error(), "old", "odd") != none.Error() {
		t.Errorf("foreign tenant: %v; missing tenant: %v", other, none)
	}
}

func (p platform) testKeyLimit() {
	testenv.NeedFull(p.t, "it creates tenants up to the limit")
	flood, job := p.newKey(""), &pb.JobSpec{Operation: "op"}
	var err error
	for i := 0; err == nil; i++ {
		err = p.submit(flood(fmt.Sprint("made-up-", i)), job)
	}
	if got := rejection.From(err).GetLimit(); got != "first_use_tenants_per_key_max" {
		p.t.Errorf("the flood ends with %v", err)
	}
	if err := p.submit(p.newKey("")("customer"), job); err != nil {
		p.t.Errorf("another key after the flood: %v", err)
	}
}
