package backup_test

import (
	"context"
	"io"
	"io/fs"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/control/backup"
)

// lockedStore denies reading the files of one backup, and deleting those of another.
type lockedStore struct {
	backup.Store
	unreadable, undeletable string
}

func (s lockedStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasPrefix(name, s.unreadable+"/") {
		return nil, fs.ErrPermission
	}
	return s.Store.Open(ctx, name)
}

func (s lockedStore) Delete(ctx context.Context, name string) error {
	if strings.HasPrefix(name, s.undeletable+"/") {
		return fs.ErrPermission
	}
	return s.Store.Delete(ctx, name)
}

func TestLockedBackupsDoNotAffectOthers(t *testing.T) {
	eachTarget(t, func(t *testing.T, c backup.Catalog) {
		var ids []string
		for month := range 4 {
			b := manifest(cluster, midnight.AddDate(0, month, 0), false)
			must(t, c.Commit(t.Context(), b))
			ids = append(ids, b.GetId())
		}
		c.Store = lockedStore{c.Store, ids[0], ids[2]}
		_, listed, err := c.Prune(t.Context(), original, keep, midnight.AddDate(0, 3, 0))
		if !listed || err == nil || !strings.Contains(err.Error(), ids[2]) {
			t.Errorf("pruning returned %v, %v", listed, err)
		}
		all, err := c.List(t.Context())
		must(t, err)
		if len(all) != 3 || !backup.Complete(all[0]) || all[2].GetId() != ids[0] ||
			!strings.Contains(all[2].GetDamage(), "permission denied") {
			t.Errorf("want only %s deleted, and the oldest damaged: %v", ids[1], all)
		}
	})
}
