package bench

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// spread returns a load of callers that share one client, each for a different tenant.
func (s *server) spread(tb testing.TB, plain bool) load {
	tb.Helper()
	key := client.Token(s.Keys["application"])
	c, err := client.New(client.Config{Addr: s.API, Token: key, PlainCalls: plain})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	admin, err := client.Dial(client.Config{Addr: s.API, Token: client.Token(s.Keys["admin"])})
	if err != nil {
		tb.Fatal(err)
	}
	defer admin.Close()
	service := fairleadv1connect.NewTenantServiceClient(admin.HTTP, admin.URL)
	tenants := make([]*client.Client, callers)
	for i := range tenants {
		req := &fairleadv1.CreateTenantRequest{Id: fmt.Sprint("tenant-", i)}
		if _, err := service.CreateTenant(tb.Context(), req); err != nil {
			tb.Fatal(err)
		}
		tenants[i] = c.ForTenant(req.GetId())
	}
	return load{callers: callers, each: 1, cpu: s.both(tb), do: func(caller int) error {
		_, err := tenants[caller].Submit(tb.Context(), job())
		return err
	}}
}

func measureTenants(plain bool) func(testing.TB, scale) reading {
	return func(tb testing.TB, sc scale) reading {
		s := startServer(tb)
		one := s.coalesced(tb, client.ProtocolHTTP2)
		return readingOf(compare(tb, s.spread(tb, plain), one, sc.time))
	}
}
