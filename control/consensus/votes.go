package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/fairlead/fairlead/cell/lib/atomicfile"
)

const (
	votesName = "votes.db"
	tmpSuffix = ".tmp"

	// lockTimeout limits the wait for another process's lock. The library would wait forever.
	lockTimeout = time.Second
)

// The keys in the vote store: Raft's own, the list of log segments, and the replica's ID.
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
	keySegments     = "Segments"
	keyReplica      = "Replica"
)

// openVotes verifies the vote store's pages and values before opening it, so a corrupt file is
// never opened for writing.
func openVotes(dir string) (*raftboltdb.BoltStore, error) {
	path := filepath.Join(dir, votesName)
	buckets, err := checkBolt(path)
	if err != nil {
		return nil, fmt.Errorf("file %q: %w", votesName, err)
	}
	if len(buckets) != 2 || buckets["conf"] == nil || len(buckets["logs"]) > 0 {
		return nil, fmt.Errorf("%w: file %q is not a store of votes", ErrCorrupt, votesName)
	}

	known := []string{keyCurrentTerm, keyLastVoteTerm, keyLastVoteCand, keySegments, keyReplica}
	for key, sealed := range buckets["conf"] {
		if !slices.Contains(known, key) {
			return nil, fmt.Errorf("%w: file %q holds an unknown %q", ErrCorrupt, votesName, key)
		}
		if _, err := unsealValue([]byte(key), sealed); err != nil {
			return nil, fmt.Errorf("file %q: %w", votesName, err)
		}
	}
	return openBolt(path)
}

func openBolt(path string) (*raftboltdb.BoltStore, error) {
	store, err := raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout: lockTimeout,
			// The free list is rebuilt from the pages at each start. A corrupt free list on disk
			// could make the library overwrite live pages.
			NoFreelistSync: true,
			FreelistType:   bbolt.FreelistMapType,
			NoStatistics:   true,
		},
	})
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%w: %s", ErrLocked, filepath.Dir(path))
	}
	if _, hasPath := errors.AsType[*os.PathError](err); err != nil && !hasPath {
		err = &os.PathError{Op: "open, map and sync", Path: path, Err: err}
	}
	return store, err
}

// createVotes creates an empty store atomically, because the library cannot distinguish a
// half-initialized file from a corrupt one.
func createVotes(dir string) error {
	err := atomicfile.Replace(filepath.Join(dir, votesName), func(empty *os.File) error {
		store, err := openBolt(empty.Name())
		if err != nil {
			return err
		}
		return store.Close()
	})
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

func isNotFound(err error) bool { return errors.Is(err, raftboltdb.ErrKeyNotFound) }

// singleVotes makes Raft reject every request for a term in which it has voted. Raft would grant a
// request from the stored candidate without checking its log. But a crash can pair the term with an
// earlier vote's candidate (hashicorp/raft#661), and the candidate is stored as an address, which
// may pass to another replica. Candidates ask only once per term, so no vote is lost.
type singleVotes struct{ raft.StableStore }

// Get implements raft.StableStore.
func (v singleVotes) Get(key []byte) ([]byte, error) {
	if string(key) == keyLastVoteCand {
		return []byte(peerSeparator), nil // equals no address
	}
	return v.StableStore.Get(key)
}
