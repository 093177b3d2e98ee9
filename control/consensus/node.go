package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// This file configures and starts the Raft library on a directory that has been opened and
// verified.

// raftConfig returns the Raft configuration, which differs for one voter and for several.
func raftConfig(cfg Config, notify chan<- bool) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(cfg.ID)
	conf.Logger = newRaftLogger(cfg.Logger, "raft")
	conf.NotifyCh = notify
	conf.HeartbeatTimeout = cfg.ElectionTimeout
	conf.ElectionTimeout = cfg.ElectionTimeout
	conf.LeaderLeaseTimeout = cfg.ElectionTimeout

	// Proposals queue up during an fsync and share the next one. Raft never answers those still
	// queued when it stops, so Close drains them first.
	conf.BatchApplyCh = true
	conf.MaxAppendEntries = cfg.ProposalsMax + raftOwnEntries
	if cfg.Transport != nil {
		// An isolated leader steps down before the others elect a new one.
		conf.LeaderLeaseTimeout = cfg.ElectionTimeout / 2
		conf.MaxAppendEntries = sentEntriesMax
	}

	conf.TrailingLogs = cfg.TrailingLogs

	// Raft counts entries; we count bytes and call Snapshot ourselves.
	conf.SnapshotThreshold = 1 << 62
	conf.SnapshotInterval = 24 * time.Hour
	conf.NoLegacyTelemetry = true

	// A replica that was removed waits for its operator: it may be added again.
	conf.ShutdownOnRemove = false
	return conf
}

// newNode starts Raft, which panics on some invalid store contents. The stores were just verified,
// so a panic is unexpected, but opening a directory must never crash the process.
func newNode(
	cfg Config, f *files, m *machine, n *network, notify chan<- bool,
) (node *raft.Raft, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			// Raft also panics after a failed read or write, whose true cause the guard has.
			err = cmp.Or(f.guard.usable(), fmt.Errorf("%w: %v", ErrCorrupt, cause))
		}
	}()

	conf := raftConfig(cfg, notify)
	conf.LocalID = f.owner

	// Raft needs a transport even for a sole voter, which gets one that leads nowhere.
	var transport raft.Transport = n
	voters := serversOf(cfg.Voters)
	address, alone := raft.NewInmemTransport(raft.ServerAddress(cfg.ID))
	if n == nil {
		transport = alone
		voters = []raft.Server{{Suffrage: raft.Voter, ID: conf.LocalID, Address: address}}
	}

	if err := f.bootstrap(raft.Configuration{Servers: voters}); err != nil {
		return nil, err
	}

	if n != nil {
		f.guard.recent = &recentEntries{}
		f.guard.voters = n.voters
		f.guard.snapshot = f.snapshots.lastEntry
		n.log = f.guard
	}

	log := &pacedLog{guard: f.guard, batch: uint64(conf.MaxAppendEntries), lastIndex: &m.lastIndex}
	node, err = raft.NewRaft(conf, m, log, singleVotes{f.guard}, f.snapshots, transport)
	if m.restoreErr != nil {
		return nil, fmt.Errorf("restore snapshot: %w", m.restoreErr)
	}
	if err != nil {
		return nil, err
	}
	if err := checkOwner(cfg, f, node); err != nil {
		return nil, errors.Join(err, node.Shutdown().Error())
	}

	if n == nil && node.State() == raft.Follower {
		// A sole voter can start its election immediately. If this fails, it starts one after the
		// timeout.
		alone.Connect(address, alone)
		now := &raft.TimeoutNowRequest{}
		now.ProtocolVersion = conf.ProtocolVersion
		_ = alone.TimeoutNow(conf.LocalID, address, now, &raft.TimeoutNowResponse{})
	}
	return node, nil
}

// checkOwner returns ErrForeign if the directory belongs to another replica. A replica whose
// directory records its ID need not be a member, since it may have been removed.
func checkOwner(cfg Config, f *files, node *raft.Raft) error {
	configuration := node.GetConfiguration()
	if err := configuration.Error(); err != nil {
		return err
	}

	servers := configuration.Configuration().Servers
	hasPeers := cfg.Transport != nil
	if hasPeers && (f.identified || len(servers) == 0) {
		return nil
	}
	if !hasPeers && len(servers) != 1 {
		return fmt.Errorf("%w: it is one of %v, which needs a transport", ErrForeign, servers)
	}

	// A nonvoter can be promoted by its peers, but alone it could never lead.
	isMember := slices.ContainsFunc(servers, func(s raft.Server) bool {
		return s.ID == f.owner && (s.Suffrage == raft.Voter || hasPeers)
	})
	if !isMember {
		return fmt.Errorf("%w: its voters are %v, not %q", ErrForeign, servers, cfg.ID)
	}
	return nil
}
