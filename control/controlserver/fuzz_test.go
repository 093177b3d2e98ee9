package controlserver

import (
	"errors"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/control/identity"
)

func FuzzTokens(f *testing.F) {
	secret := strings.Repeat("A", 43)
	f.Add("flk_" + secret)
	f.Add(identity.TokenPrefix + secret + secret)
	f.Add(pageToken("tenants", "acme"))
	f.Fuzz(func(t *testing.T, text string) {
		_, key := ParseSecret("key", text)
		_, join := identity.ParseToken("token", text)
		if err := errors.Join(key, join); strings.Contains(err.Error(), secret) {
			t.Errorf("the error repeats the secret: %v", err)
		}
		_, tenants := pageAfter("tenants", text)
		if _, keys := pageAfter("keys", text); text != "" && tenants == nil && keys == nil {
			t.Errorf("two lists accept the page token %q", text)
		}
	})
}
