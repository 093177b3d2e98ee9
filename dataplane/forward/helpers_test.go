package forward

import (
	"context"
	"log/slog"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

// fakeDirectory maps the secrets of API keys to their callers.
type fakeDirectory map[gateway.Secret]cell.Caller

func (f fakeDirectory) Lookup(hash [32]byte) (cell.Caller, bool) {
	for s, c := range f {
		if s.Hash() == hash {
			return c, true
		}
	}
	return cell.Caller{}, false
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

func open(t *testing.T, dir gateway.Directory, change func(*gateway.Config)) *gateway.Gateway {
	t.Helper()
	cfg := gateway.DefaultConfig()
	cfg.Log = quiet()
	if change != nil {
		change(&cfg)
	}
	g, err := gateway.New(cfg, dir)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func tenantKey(ps ...cell.Permission) cell.Caller {
	return cell.Caller{Key: "key_t", Tenant: "acme", Permissions: ps}
}

func platformKey(ps ...cell.Permission) cell.Caller {
	return cell.Caller{Key: "key_p", Permissions: ps}
}

func withKey(s gateway.Secret) connect.ClientOption {
	return connect.WithInterceptors(connect.UnaryInterceptorFunc(func(
		next connect.UnaryFunc,
	) connect.UnaryFunc {
		return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
			r.Header().Set("Authorization", "Bearer "+string(s))
			return next(ctx, r)
		}
	}))
}
