package agent

import (
	"io"
	"net/http"
	"strings"
	"testing"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// A tenant's request rate limit reaches the gateway immediately, and affects no other tenant.
func TestATenantHasItsOwnRate(t *testing.T) {
	t.Parallel()
	d := startDev(t, func(cfg *Config) { cfg.SampleTenants = []string{"acme", "globex"} })
	list := func(tenant string) (status int, text string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost,
			d.Addr()+fairleadv1connect.JobServiceListJobsProcedure, strings.NewReader("{}"))
		check(t, err)
		r.Header.Set("Authorization", "Bearer "+d.keys[tenant])
		r.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(r)
		check(t, err)
		defer resp.Body.Close()
		data, err := io.ReadAll(resp.Body)
		check(t, err)
		if resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") == "" {
			t.Error("the rejection has no Retry-After header")
		}
		return resp.StatusCode, string(data)
	}
	if status, text := list("acme"); status != http.StatusOK {
		t.Fatalf("before: %d %s", status, text)
	}
	own := map[string]int64{"request_rate": 1, "request_burst": 1}
	_, err := d.tenants().UpdateTenant(t.Context(), &fairleadv1.UpdateTenantRequest{
		Id: "acme", Terms: own,
	})
	check(t, err)
	// A list costs 50 units, so the first one exhausts the limit for 50 s.
	_, _ = list("acme")
	status, text := list("acme")
	if status != http.StatusTooManyRequests || !strings.Contains(text, "request_rate") {
		t.Errorf("beyond the tenant's own rate: %d %s", status, text)
	}
	if status, text := list("globex"); status != http.StatusOK {
		t.Errorf("another tenant: %d %s", status, text)
	}
}
