package identity

import (
	"errors"
	"net/url"
	"strings"
	"testing"
)

// An error must not quote a rejected credential, because errors are logged.
func FuzzCredentials(f *testing.F) {
	secret := strings.Repeat("A", 43)
	f.Add(TokenPrefix + secret + secret)
	f.Add(secret + "=\n")
	f.Add("-----BEGIN CERTIFICATE-----\n" + secret + "=\n-----END CERTIFICATE-----\n")
	f.Fuzz(func(t *testing.T, text string) {
		_, token := ParseToken("token", text)
		_, gossip := ParseGossipKeys([]byte(text))
		_, key := parseKey([]byte(text))
		_, authorities := parseAuthorities([]byte(text))
		err := errors.Join(token, gossip, key, authorities)
		if strings.Contains(err.Error(), secret) {
			t.Error(err)
		}
	})
}

func FuzzIdentity(f *testing.F) {
	f.Add(Identity{ClusterID: NewClusterID(), Role: RoleCell, Name: "a-1", Cell: "a"}.String())
	f.Fuzz(func(t *testing.T, text string) {
		u, err := url.Parse(text)
		if err != nil {
			return
		}
		if id, err := parseURI(u); err == nil {
			if again, err := parseURI(id.URI()); err != nil || again != id {
				t.Errorf("%v is read back as %v, %v", id, again, err)
			}
		}
	})
}
