package recorder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/atomicfile"
)

// A file is named for the instant at which it begins, with one of these endings.
const (
	eventsSuffix = ".events"
	sumsSuffix   = ".sums"
	nameLayout   = "20060102T150405.000000000Z"
)

type file struct {
	begins cell.Instant
	bytes  int64
	info   fs.FileInfo
}

func pathOf(dir string, begins cell.Instant, suffix string) string {
	return filepath.Join(dir, time.Unix(0, int64(begins)).UTC().Format(nameLayout)+suffix)
}

// list returns the files of a kind, the oldest first.
func list(dir, suffix string) ([]file, error) {
	entries, err := os.ReadDir(dir)
	var files []file
	for _, e := range entries {
		name, ours := strings.CutSuffix(e.Name(), suffix)
		begins, err := time.Parse(nameLayout, name)
		if !ours || err != nil {
			continue
		}
		if info, err := e.Info(); err == nil { // or it has just been deleted
			files = append(files, file{cell.InstantOf(begins), info.Size(), info})
		}
	}
	return files, unless(err, fs.ErrNotExist)
}

func totalBytes(files []file) (n int64) {
	for _, f := range files {
		n += f.bytes
	}
	return n
}

// create makes an empty file and its directory, but no parent: a state directory that was deleted
// must not come back.
func create(path string) (*os.File, error) {
	if err := unless(os.Mkdir(filepath.Dir(path), 0o700), fs.ErrExist); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
}

func remove(path string) error { return unless(os.Remove(path), fs.ErrNotExist) }

// syncDir makes new names durable, on the systems that can sync a directory.
func syncDir(dir string) {
	_ = atomicfile.SyncDir(dir)
	_ = atomicfile.SyncDir(filepath.Dir(dir))
}

func unless(err, harmless error) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}
