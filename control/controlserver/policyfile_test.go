package controlserver

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell/policy"
)

// If an upgrade changed the stored digest, the file would undo what operators have changed since.
func TestPolicyDigestIgnoresLaterUnicode(t *testing.T) {
	const released = `"tenant" "acme" map["display_name":"é \u20c1 \U0001fae9"]` + "\n"
	got := policyDigest([]policy.Object{{
		Kind: "tenant", ID: "acme", Fields: map[string]string{"display_name": "é \u20c1 \U0001fae9"},
	}})
	if want := fmt.Sprintf("%x", sha256.Sum256([]byte(released))); got != want {
		t.Errorf("the digest is %s, want %s", got, want)
	}
}
