package agent

import (
	"context"
	"net"
	"testing"

	"github.com/fairlead/fairlead/control/consensus"
)

func TestAnyDNSErrorMeansAMissingPeer(t *testing.T) {
	peers := []consensus.PeerStatus{{Address: "peer.invalid:7701"}}
	for _, err := range []error{
		nil, &net.DNSError{IsNotFound: true}, &net.DNSError{IsTemporary: true},
		context.DeadlineExceeded,
	} {
		lookup := func(context.Context, string) ([]string, error) { return nil, err }
		if got := hasUnresolvedPeer(t.Context(), peers, lookup); got != (err != nil) {
			t.Errorf("with the error %#v, got %v", err, got)
		}
	}
}

func TestARejoiningReplicaIsNoVoter(t *testing.T) {
	leader := consensus.PeerStatus{Voter: true, Leader: true}
	for _, promoted := range []bool{false, true} {
		self := consensus.PeerStatus{Voter: promoted, Known: true}
		if got := votes([]consensus.PeerStatus{leader, self}); got != promoted {
			t.Errorf("promoted is %v, and votes returned %v", promoted, got)
		}
	}
}
