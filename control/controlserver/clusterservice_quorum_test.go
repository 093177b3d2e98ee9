package controlserver

import (
	"cmp"
	"testing"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func TestPlanRecovery(t *testing.T) {
	type logs = []*fairleadv1.GetLogResponse
	log := func(name string, term, index uint64) *fairleadv1.GetLogResponse {
		l := &fairleadv1.GetLogResponse{Open: true, Name: name, LastTerm: term, LastIndex: index}
		for _, voter := range []string{"a", "b", "c", "d", "e"} {
			l.Peers = append(l.Peers, &fairleadv1.Peer{Name: voter, Voter: true})
		}
		return l
	}
	led, rejoined := log("a", 1, 5), log("c", 1, 2)
	led.Leader, rejoined.Incarnation = "b", "new"
	for name, c := range map[string]struct {
		logs        logs
		named, want string
	}{
		"no survivor":           {nil, "", reasonNoSurvivor},
		"a later term wins":     {logs{log("a", 1, 9), log("b", 2, 5)}, "", "b"},
		"a longer log wins":     {logs{log("a", 2, 9), log("b", 2, 5)}, "", "a"},
		"an equal log by name":  {logs{log("a", 2, 5), log("b", 2, 5)}, "b", "b"},
		"a shorter log by name": {logs{log("a", 2, 9), log("b", 2, 5)}, "b", reasonNoSurvivor},
		"a leader":              {logs{led}, "", reasonQuorumIntact},
		"a majority": {
			logs{log("a", 1, 5), log("b", 1, 5), log("c", 1, 5)}, "", reasonQuorumIntact,
		},
		"a namesake has no votes": {logs{log("a", 1, 5), log("b", 1, 5), rejoined}, "", "a"},
	} {
		plan, err := chooseSurvivor(c.logs, c.named)
		if got := cmp.Or(plan.GetSurvivor(), rejection.From(err).GetReason()); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
