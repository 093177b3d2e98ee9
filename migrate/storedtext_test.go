package migrate

import "testing"

// The texts are those that released versions have stored.
func TestHoldsKeepTheirStoredText(t *testing.T) {
	for _, c := range []struct {
		kind         HoldKind
		detail, text string
	}{
		{HoldNone, "", ""},
		{HoldLag, "2s behind", "lag: 2s behind"},
		{HoldUnreachable, "cell-b", "unreachable: cell-b"},
		{HoldGate, "lag: 2s behind", "gate: lag: 2s behind"},
		{HoldFences, "too long", "pause: too long"},
		{HoldAttempts, "20", "attempts: 20"},
		{HoldDigest, "differs", "digest: differs"},
		{HoldBroken, "not staged", "copy: not staged"},
		{HoldPolicy, "rejected", "policy: rejected"},
		{HoldOperator, "", "paused by the operator"},
		{HoldOperator, "lag: too high", "paused by the operator: lag: too high"},
		{HoldUnknown, "quota: exceeded", "quota: exceeded"},
	} {
		if got := c.kind.Text(c.detail); got != c.text {
			t.Errorf("HoldKind(%d).Text(%q) = %q, want %q", c.kind, c.detail, got, c.text)
		}
		if got := HoldKindOf(c.text); got != c.kind {
			t.Errorf("HoldKindOf(%q) = %d, want %d", c.text, got, c.kind)
		}
	}
}
