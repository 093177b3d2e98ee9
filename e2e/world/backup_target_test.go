package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/control/backup"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// backupInterval gives a run several scheduled backups, some of which expire.
const backupInterval = 12 * time.Second

// memoryTarget implements backup.Store.
type memoryTarget struct {
	mu    sync.Mutex
	files map[string][]byte
}

func (t *memoryTarget) Put(ctx context.Context, name string, r io.Reader) error {
	data, err := io.ReadAll(r)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.files[name] = data
	return nil
}

func (t *memoryTarget) Open(_ context.Context, name string) (io.ReadCloser, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	data, ok := t.files[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (t *memoryTarget) List(_ context.Context, prefix string) ([]string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	other := func(name string) bool { return !strings.HasPrefix(name, prefix) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.files)), other), nil
}

func (t *memoryTarget) Delete(ctx context.Context, name string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ctx.Err() == nil { // a crashed process deletes nothing
		delete(t.files, name)
	}
	return ctx.Err()
}

// downloadBackup verifies the newest backup in the target, and keeps its files for later restores.
// It returns nil if there is none.
func (c client) downloadBackup() (*pb.Backup, error) {
	list, err := call[*pb.ListBackupsResponse](c.quietly(), &pb.ListBackupsRequest{})
	if len(list.GetBackups()) == 0 {
		return nil, err
	}
	b := list.GetBackups()[0]
	for _, f := range b.GetFiles() {
		resp, err := call[*pb.ReadBackupResponse](c.quietly(),
			&pb.ReadBackupRequest{Id: b.GetId(), File: f.GetName(), FormatMax: backup.FormatMax})
		if err != nil {
			return nil, err
		}
		if err := backup.Copy(io.Discard, bytes.NewReader(resp.GetData()), f); err != nil {
			c.fail("a backup matches its manifest", "%s: %v", b.GetId(), err)
			return nil, err
		}
		c.keepBackup(f.GetCell(), resp.GetData())
	}
	return b, nil
}

// checkBackups returns nil if the target has a recent backup of every cell.
func (o operator) checkBackups() error {
	b, err := o.downloadBackup()
	if !backup.Complete(b) || time.Since(b.GetStartTime().AsTime()) > backupInterval {
		return errors.Join(err, fmt.Errorf("the newest backup is %v", b))
	}
	return nil
}
