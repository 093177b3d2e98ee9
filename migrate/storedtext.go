package migrate

import (
	"slices"
	"strings"
)

// The log, the snapshot and the API have only a text for a hold, and for a gate's evidence. This
// file encodes in that text the facts that decisions need, and is the only one that decodes them.
// The markers are part of the stored format, which every release reads, so they must not change.

// marker returns the start of the text of every hold of this kind, or "" if it has none.
func (k HoldKind) marker() string {
	return [...]string{
		HoldNone:        "",
		HoldLag:         "lag: ",
		HoldUnreachable: "unreachable: ",
		HoldGate:        "gate: ",
		HoldFences:      "pause: ",
		HoldAttempts:    "attempts: ",
		HoldDigest:      "digest: ",
		HoldBroken:      "copy: ",
		HoldPolicy:      "policy: ",
		HoldOperator:    "paused by the operator",
		HoldUnknown:     "",
	}[k]
}

// Text encodes a hold for [Event.Why]. Only an operator's hold may lack a detail.
func (k HoldKind) Text(detail string) string {
	if k == HoldOperator && detail != "" {
		return k.marker() + ": " + detail
	}
	return k.marker() + detail
}

// HoldKindOf decodes the kind of a hold from its text in a record or in the API.
func HoldKindOf(text string) HoldKind {
	if text == "" {
		return HoldNone
	}
	for k := HoldNone + 1; k < HoldUnknown; k++ {
		if strings.HasPrefix(text, k.marker()) {
			return k
		}
	}
	return HoldUnknown
}

// HoldKind returns the kind of the migration's hold, or HoldNone.
func (r *Record) HoldKind() HoldKind { return HoldKindOf(r.Held) }

// failingStepPrefix precedes Observed.FailingStep in a gate's evidence.
const failingStepPrefix = "; retrying the step "

// showsFailingStep reports whether one of the gates gives a step's error.
func showsFailingStep(gates []Gate) bool {
	return slices.ContainsFunc(gates, func(g Gate) bool {
		return strings.Contains(Clip(g.Evidence), failingStepPrefix)
	})
}
