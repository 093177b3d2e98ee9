package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

// tenantTable maps the IDs that applications give to those that the server stores. The tests of the
// outbox relay and of the Celery and Sidekiq adapters read it too.
const tenantTable = "e2e/sdk/testdata/tenants.json"

// TestTenantIDs submits for each tenant in every way that an SDK has. A job's operation names the
// way. The drivers print the tenant and operation of each outbox row, instead of inserting it.
func TestTenantIDs(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()

	var stored map[string]string
	must(t, json.Unmarshal([]byte(read(t, tenantTable)), &stored))
	tenants := slices.Sorted(maps.Keys(stored))

	const common = "one many follow-up schedule option variable outbox "
	for language, ways := range map[string]string{
		"go":         common,
		"python":     common + "async-one async-many async-outbox",
		"django":     "on-commit outbox",
		"typescript": common + "statement",
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, language)

			rows := map[string][]string{}
			for line := range strings.Lines(r.submitForEach(tenants)) {
				var row [2]string
				must(t, json.Unmarshal([]byte(line), &row))
				rows[row[0]] = append(rows[row[0]], row[1])
			}

			application := r.server.Client("application")
			want := slices.Sorted(strings.FieldsSeq(ways))
			for _, given := range tenants {
				got := append(r.operationsOf(application.ForTenant(stored[given])), rows[given]...)
				slices.Sort(got)
				equal(t, "the jobs of "+given, fmt.Sprint(got), fmt.Sprint(want))
			}
		})
	}
}

// submitForEach runs the language's driver, and returns its output.
func (r *rig) submitForEach(tenants []string) string {
	var cmd *exec.Cmd
	switch r.language {
	case "go":
		var rows strings.Builder
		args := tenantsRequest{Dir: r.server.Dir(), Tenants: tenants}
		code, err := harness.Spawn(r, "tenants", args, func(line []byte) {
			fmt.Fprintf(&rows, "%s\n", line)
		}).Wait(patience)
		must(r, err)
		equal(r, "the driver's exit code", code, 0)
		return rows.String()
	case "typescript":
		cmd = command(r, "node", "drivers/tenants.mjs")
	case "django":
		cmd = command(r, interpreterWith(r.T, "django"), "drivers/tenants.py", r.language)
		cmd.Env = python(r).Env
	default:
		cmd = python(r, "drivers/tenants.py", r.language)
	}

	cmd.Args = append(cmd.Args, tenants...)
	cmd.Env = append(cmd.Env, "FAIRLEAD_DEV_DIR="+r.server.Dir())
	return output(r, cmd)
}

// operationsOf returns the operations of a tenant's jobs, and that of its schedule.
func (r *rig) operationsOf(c *client.Client) (operations []string) {
	for j, err := range c.List(r.Context(), client.Filter{}) {
		must(r, err)
		if j.GetOperation() != "schedule" { // which may just have fired
			operations = append(operations, j.GetOperation())
		}
	}

	s, err := c.GetSchedule(r.Context(), "yearly")
	if errors.Is(err, client.ErrNotFound) {
		return operations
	}
	must(r, err)
	return append(operations, s.GetSpec().GetJob().GetOperation())
}

type tenantsRequest struct {
	Dir     string // of the server
	Tenants []string
}

// runGoTenants is the Go SDK's driver. It has its own process, because it sets variables.
func runGoTenants(ctx context.Context, args json.RawMessage) error {
	var req tenantsRequest
	if err := json.Unmarshal(args, &req); err != nil {
		return err
	}

	err := os.Setenv("FAIRLEAD_DEV_DIR", req.Dir)
	for _, tenant := range req.Tenants {
		err = errors.Join(err, os.Setenv("FAIRLEAD_TENANT", tenant), submitInEveryWay(ctx, tenant))
	}
	return err
}

func submitInEveryWay(ctx context.Context, tenant string) error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}

	fromVariable, err1 := client.New(cfg)
	fromOption, err2 := client.New(client.Config{Addr: cfg.Addr, Token: cfg.Token, Tenant: tenant})
	shared, err3 := client.New(client.Config{Addr: cfg.Addr, Token: cfg.Token})
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	defer fromVariable.Close()
	defer fromOption.Close()
	defer shared.Close()

	way := func(name string) client.Job { return client.Job{Operation: name} }
	note := func(_ any, failure error) { err = errors.Join(err, failure) }
	insert := func(_ context.Context, _ string, row ...any) (any, error) {
		return nil, json.NewEncoder(os.Stdout).Encode(row[1:3])
	}

	c := shared.ForTenant(tenant)
	note(c.Submit(ctx, way("one")))
	note(c.SubmitAll(ctx, []client.Job{way("many")}))
	note(c.CreateBatch(ctx, client.Batch{ID: "import"}))
	note(c.CloseBatch(ctx, "import", client.Followers{Then: new(way("follow-up"))}))
	note(c.DeclareSchedule(ctx, client.Schedule{ID: "yearly", Cron: "@yearly", Job: way("schedule")}))
	note(fromOption.Submit(ctx, way("option")))
	note(fromVariable.Submit(ctx, way("variable")))
	note(client.InsertOutbox(ctx, insert, client.OutboxRow{Tenant: tenant, Job: way("outbox")}))
	return err
}
