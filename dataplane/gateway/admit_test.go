package gateway

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/rejection"
)

// Each request fails the check that is named and all later ones, so the order decides the response.
func TestOrderOfChecks(t *testing.T) {
	dir := fakeDirectory{
		"reader": platformKey(cell.PermissionRead), "platform": platformKey(cell.PermissionSubmit),
		"spent": {Key: "k", Tenant: "spent", Permissions: []cell.Permission{cell.PermissionSubmit}},
		"good":  tenantKey(cell.PermissionSubmit),
	}
	synctest.Test(t, func(t *testing.T) {
		g := open(t, dir, nil)
		g.cfg.Rates.charge(time.Now(), "spent", 2*RequestBurstDefault*unitBytes)
		for _, c := range []struct {
			path, key string
			length    int64
			want      string
		}{
			{"/nothing", "bad", 1 << 30, rejection.ReasonNotAllowed},
			{submit, "bad", 1 << 30, rejection.ReasonUnauthenticated},
			{submit, "reader", 1 << 30, rejection.ReasonScopeMissing},
			{submit, "platform", 1 << 30, rejection.ReasonTenantMissing},
			{submit, "spent", 1 << 30, "REQUEST_RATE"},
			{submit, "good", RequestBytesMax + 1, "REQUEST_BYTES_MAX"},
			{submit, "good", 2, rejection.ReasonBadField},
		} {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, c.path,
				unreadableBody{t})
			r.Header.Set("Authorization", "Bearer "+c.key)
			r.Header.Set("Content-Type", "text/plain")
			r.ContentLength = c.length
			w := httptest.NewRecorder()
			g.Handler(http.NotFoundHandler()).ServeHTTP(w, r)
			if !strings.Contains(w.Body.String(), `"`+c.want+`"`) {
				t.Errorf("%s with the key %s: want %s, got %s", c.path, c.key, c.want, w.Body)
			}
		}
	})
}
