package agent

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/identity"
)

// rejectedVotes is a log destination that notes whether a peer has rejected a request for its vote.
type rejectedVotes struct{ seen atomic.Bool }

func (r *rejectedVotes) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("was not admitted")) {
		r.seen.Store(true)
	}
	return len(line), nil
}

// One voter has been away since the cell formed, another has lost its disk, and the control plane
// is down. Together they would be a majority without any of the cell's jobs.
func TestEmptyCellAgentDoesNotVoteUnadmitted(t *testing.T) {
	t.Parallel()
	c := newNamedCluster(t)
	empty, returning := c.agents["cell-a-1"], c.agents["cell-a-2"]
	credentials := func(name string) *identity.Store {
		store, err := identity.Open(filepath.Join(c.dir, "pki", name), "")
		check(t, err)
		return store
	}

	c.start(empty.Name)
	asGateway := &http.Transport{
		TLSClientConfig: credentials("gateway-1").ClientTLS(identity.Expect{Role: identity.RoleCell}),
	}
	defer asGateway.CloseIdleConnections()
	c.until("start the empty agent", func(ctx context.Context) error {
		_, err := askLeader(ctx, asGateway, empty.API())
		return err
	})

	var rejected rejectedVotes
	logger := slog.New(slog.NewTextHandler(&rejected, nil))
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", returning.RaftAddress())
	check(t, err)
	candidate, err := consensus.Open(consensus.Config{
		Dir: t.TempDir(), ID: returning.Name, Advertise: returning.RaftAddress(), Logger: logger,
		Transport: credentials(returning.Name).RaftTransport(listener, logger),
		Voters: []consensus.Peer{
			{ID: empty.Name, Address: empty.RaftAddress(), Voter: true},
			{ID: returning.Name, Address: returning.RaftAddress(), Voter: true},
		},
	}, controlserver.NewMachine())
	check(t, err)
	defer candidate.Close()

	c.until("hold an election", func(context.Context) error {
		if candidate.Stats().Leader {
			t.Fatal("the empty agent elected a leader, want it to reject the request")
		}
		if !rejected.seen.Load() {
			return errors.New("no vote was rejected")
		}
		return nil
	})
}
