package gateway

import (
	"context"
	"crypto/sha256"
	"net/http"

	"github.com/fairlead/fairlead/cell"
)

type sessionKey struct{}

// WithSession returns the context for a request that this process makes for a signed-in user. The
// gateway calls identify instead of reading an API key, and all other checks apply as usual. A
// request from the network cannot set it.
func WithSession(ctx context.Context, identify func() (cell.Caller, error)) context.Context {
	return context.WithValue(ctx, sessionKey{}, identify)
}

// Bound wraps next with the connection and address limits. It is for handlers that share the API's
// port.
func (g *Gateway) Bound(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, leave, err := g.admitAddress(r)
		if err != nil {
			w.Header().Set("Connection", "close")
			g.reject(w, r, err)
			return
		}
		defer leave()
		next.ServeHTTP(w, r)
	})
}

// EnterPage counts a console page against the API key's in-flight limit until leave is called. A
// page holds memory after its calls have ended, for as long as the client takes to read it. Pages
// are counted separately from calls, or they would take the slots of their own calls.
func (g *Gateway) EnterPage(c cell.Caller) (leave func(), _ error) {
	c.Key += " in the console"
	if bound, ok := g.enter(c); !ok {
		return nil, rejectRequests(c, bound)
	}
	return func() { g.leave(c) }, nil
}

// Authenticate returns the hash of the API key in r's Authorization header, if the key is valid. An
// invalid key counts against r's address, as it does in the API.
func (g *Gateway) Authenticate(r *http.Request) ([sha256.Size]byte, error) {
	from, _ := g.cfg.Proxies.client(r)
	if _, err := g.authenticate(plainRequest(r), from); err != nil {
		return [sha256.Size]byte{}, err
	}
	secret, err := secretOf(r.Header.Get("Authorization"))
	return secret.Hash(), err
}

// Owner returns the owner of the API key with this hash, or a rejection if the key is no longer
// valid.
func (g *Gateway) Owner(hash [sha256.Size]byte) (cell.Caller, error) {
	if c, ok, err := g.lookupKey(hash); ok || err != nil {
		return c, err
	}
	return cell.Caller{}, rejectKey("the API key was revoked or has expired: sign in with another")
}
