package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Raft keeps the directory of a snapshot that it failed to create or finish, and ignores one whose
// removal was interrupted. Either may hold a deleted tenant's data, and so holds up every purge.

// removeUnfinished deletes partial snapshots left by a crash. Raft never removes them.
func removeUnfinished(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	for _, entry := range entries {
		if entry.IsDir() && strings.HasSuffix(entry.Name(), tmpSuffix) {
			if err := os.RemoveAll(filepath.Join(dir, entry.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeBefore deletes the directories of all snapshots before newest, which must be durable. An
// earlier snapshot that is still being written would end as superseded anyway.
func (s *snapshotStore) removeBefore(newest position) {
	entries, err := os.ReadDir(s.dir)
	for _, entry := range entries {
		if end, ok := snapshotEnd(entry.Name()); ok && end.before(newest) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, entry.Name())))
		}
	}

	if err != nil {
		s.reserve.logger.Warn("cannot delete an old snapshot; the next one retries", "error", err)
	}
}

// snapshotEnd returns the last entry of a snapshot, finished or not, given its directory's name.
func snapshotEnd(name string) (end position, ok bool) {
	_, malformed := fmt.Sscanf(name, "%d-%d-", &end.term, &end.index)
	return end, malformed == nil
}
