package agent

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
)

// An application submits for new tenants with realistic ids. After a restart, each tenant sees only
// its own jobs.
func TestTenantsByTheirIDs(t *testing.T) {
	t.Parallel()
	ids := []string{
		"auth0|5f7c", "ops@acme.com", "Ops@Acme.com", "org/acme", "größe", "a,b", "..",
		"100% & more", "株式会社", "'; drop", "-x",
		strings.Repeat("ö", 64),
	}
	d := startDev(t, func(cfg *Config) {
		cfg.SampleTenants = []string{"größe"}
		cfg.FirstUse.TenantsMax, cfg.FirstUse.Rate = len(ids), 50
	})
	app := d.client("application")
	var wg sync.WaitGroup
	var mu sync.Mutex
	jobs := map[string]string{} // by tenant
	for _, id := range ids {
		for i := range 10 { // the first calls are concurrent
			wg.Go(func() {
				got, err := app.ForTenant(id).SubmitAll(t.Context(),
					[]client.Job{{Operation: "op", IdempotencyKey: "k"}})
				if err != nil || got[0].Err != nil {
					t.Errorf("%s, call %d: %v, %v", id, i, err, got)
					return
				}
				mu.Lock()
				defer mu.Unlock()
				jobs[id] = got[0].ID
			})
		}
	}
	wg.Wait()
	_, err := app.ForTenant("one too many").SubmitAll(t.Context(),
		[]client.Job{{Operation: "op"}})
	e := client.AsError(err)
	if !errors.Is(err, client.ErrLimited) || e.Limit != "first_use_tenants_max" {
		t.Errorf("one tenant more: %v", err)
	}
	checkIsolation := func() {
		t.Helper()
		for _, id := range ids {
			found := 0
			for job, err := range app.ForTenant(id).List(t.Context(), client.Filter{}) {
				if err != nil || job.GetId() != jobs[id] {
					t.Errorf("%s has %v, %v", id, job, err)
				}
				found++
			}
			if found != 1 {
				t.Errorf("%s has %d jobs", id, found)
			}
			if _, err := d.client("admin").ForTenant(id).Explain(t.Context(),
				jobs[id]); err != nil {
				t.Errorf("explained to an operator: %s: %v", id, err)
			}
			for _, other := range ids {
				_, err := app.ForTenant(other).Get(t.Context(), jobs[id])
				if (err == nil) != (other == id) {
					t.Errorf("%s asks for the job of %s: %v", other, id, err)
				}
			}
			_, own := d.client("größe").Get(t.Context(), jobs[id])
			_, named := d.client("größe").ForTenant(id).Get(t.Context(), jobs[id])
			if (own == nil) != (id == "größe") || (named == nil) != (id == "größe") {
				t.Errorf("the key of größe gets the job of %s: %v, %v", id, own, named)
			}
		}
	}
	checkIsolation()
	d.restart()
	app = d.client("application")
	checkIsolation()
	// An operator may cancel a tenant's jobs, but not submit any.
	as := d.client("admin").ForTenant("org/acme")
	if _, ok, err := as.Cancel(t.Context(), jobs["org/acme"]); !ok || err != nil {
		t.Errorf("cancelled by an operator: %v, %v", ok, err)
	}
	_, err = as.Submit(t.Context(), client.Job{Operation: "op"})
	if !errors.Is(err, client.ErrDenied) {
		t.Errorf("submitted by an operator: %v", err)
	}
}
