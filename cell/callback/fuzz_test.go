package callback_test

import (
	"net/netip"
	"net/url"
	"testing"

	"github.com/fairlead/fairlead/cell/callback"
)

// A network that is denied allows none of its addresses, and a URL that passes names no address
// that is not allowed. Nothing is dialled.
func FuzzAddresses(f *testing.F) {
	for _, seed := range []string{
		"10.1.2.3/8", " ::ffff:10.0.0.1", "http://[::1%25a]:80/", "https://a",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		networks, err := callback.ParseNetworks([]string{text})
		if err == nil &&
			(callback.Guard{Allow: networks, Deny: networks}).Allows(networks[0].Addr()) {
			t.Errorf("%q is denied, and allowed", text)
		}
		var g callback.Guard
		if g.Check("callback", text, "a secret of more than 24 bytes") != nil {
			return
		}
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if a, err := netip.ParseAddr(u.Hostname()); err == nil && !g.Allows(a) {
			t.Errorf("%q passes", text)
		}
	})
}
