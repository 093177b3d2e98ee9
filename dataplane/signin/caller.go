package signin

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/console"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

func (s *Server) consoleCaller(r *http.Request, v visitor) console.Caller {
	c := console.Caller{
		Name: strings.TrimPrefix(v.Key, personPrefix), Tenant: v.Tenant, Token: v.token,
		Organization: v.Organization, URL: "http://gateway",
		HTTP: localClient{
			api: s.cfg.API, remote: r.RemoteAddr,
			identify: func() (cell.Caller, error) { return s.identify(v.session) },
		},
		RecordView: func(ctx context.Context, tenant cell.TenantID, what, job string) error {
			return s.recordView(ctx, v.Caller, cmp.Or(v.Tenant, tenant), what, job)
		},
	}
	for _, p := range v.Permissions {
		c.Scopes = append(c.Scopes, p.String())
	}
	return c
}

// localClient makes unary calls of the gateway's handler, without a connection.
type localClient struct {
	api      http.Handler
	remote   string
	identify func() (cell.Caller, error)
}

// Do implements connect.HTTPClient.
func (c localClient) Do(r *http.Request) (*http.Response, error) {
	r = r.WithContext(gateway.WithSession(r.Context(), c.identify))
	r.RemoteAddr = c.remote
	return gateway.Local{Handler: c.api}.Do(r)
}
