package harness

import (
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
)

// keyring creates clients for a server or a cluster. Its API keys are named admin, worker, or after
// a tenant.
type keyring struct {
	tb   testing.TB
	base client.Config // without a token
	keys map[string]client.Token
}

// Addr returns the API's base URL: in a cluster, the first gateway's.
func (k *keyring) Addr() string { return k.base.Addr }

// ClientConfig returns the client configuration for the named API key.
func (k *keyring) ClientConfig(key string) client.Config {
	cfg := k.base
	cfg.Token = k.keys[key]
	if cfg.Token == "" {
		k.tb.Fatalf("there is no key %q", key)
	}
	return cfg
}

// Client returns a client with a key. It is closed when the test ends.
func (k *keyring) Client(key string) *client.Client {
	k.tb.Helper()
	c, err := client.New(k.ClientConfig(key))
	must(k.tb, err)
	k.tb.Cleanup(c.Close)
	return c
}

// Conn returns a connection for generated clients that uses the named API key. It is closed when
// the test ends.
func (k *keyring) Conn(key string) *client.Conn {
	k.tb.Helper()
	conn, err := client.Dial(k.ClientConfig(key))
	must(k.tb, err)
	k.tb.Cleanup(conn.Close)
	return conn
}
