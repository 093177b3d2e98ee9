package agent_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A tenant's request rate limit reaches the gateway immediately, and affects no other tenant.
func TestATenantHasItsOwnRate(t *testing.T) {
	t.Parallel()
	cfg := agent.DefaultConfig(t.TempDir(), "127.0.0.1:0")
	cfg.SampleTenants = []string{"acme", "globex"}
	a, err := agent.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	list := func(tenant string) (status int, text string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
			a.Addr()+fairleadv1connect.JobServiceListJobsProcedure, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		for _, k := range a.Credentials().Keys {
			if k.Tenant == tenant {
				r.Header.Set("Authorization", "Bearer "+k.Secret)
			}
		}
		r.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		data, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		if resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") == "" {
			t.Error("a refusal does not say when to come back")
		}
		return resp.StatusCode, string(data)
	}
	if status, text := list("acme"); status != http.StatusOK {
		t.Fatalf("before: %d %s", status, text)
	}
	own := map[string]int64{"request_rate": 1, "request_burst": 1}
	_, err = tenantsOf(t, a).UpdateTenant(t.Context(), &fairleadv1.UpdateTenantRequest{
		Id: "acme", Terms: own,
	})
	if err != nil {
		t.Fatal(err)
	}
	// A list costs 50 units, so that the next but one is 50 s away.
	_, _ = list("acme")
	status, text := list("acme")
	if status != http.StatusTooManyRequests || !strings.Contains(text, "request_rate") {
		t.Errorf("beyond the tenant's own rate: %d %s", status, text)
	}
	if status, text := list("globex"); status != http.StatusOK {
		t.Errorf("another tenant: %d %s", status, text)
	}
}
