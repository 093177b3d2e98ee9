package target

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/fairlead/fairlead/cell/lib/atomicfile"
)

// syncBytes is how much is written between syncs. A log on the same disk would wait for one large
// sync at the end.
const syncBytes = 1 << 20

// directory is a store in the file system.
type directory string

func (d directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// untilDone returns the result of do, or the context's cause if that comes first. do is then left
// running, because a call to a hung network file system cannot be interrupted.
func untilDone[T any](ctx context.Context, do func() (T, error)) (T, error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = do()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return *new(T), context.Cause(ctx)
	}
}

// Put implements backup.Store.
func (d directory) Put(ctx context.Context, name string, r io.Reader) error {
	_, err := untilDone(ctx, func() (struct{}, error) {
		err := writeFile(d.path(name), r)
		if err != nil {
			d.removeEmptyParents(name)
		}
		return struct{}{}, err
	})
	return err
}

func writeFile(name string, r io.Reader) error {
	if err := atomicfile.MakeDir(filepath.Dir(name)); err != nil {
		return err
	}

	err := atomicfile.Replace(name, func(f *os.File) error {
		for {
			if n, err := io.Copy(f, io.LimitReader(r, syncBytes)); err != nil || n < syncBytes {
				return err
			}
			if err := f.Sync(); err != nil {
				return err
			}
		}
	})
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(name))
}

// Open implements backup.Store.
func (d directory) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	f, err := untilDone(ctx, func() (*os.File, error) { return os.Open(d.path(name)) })
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	stop := context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() { // it ends when r is closed
		defer stop()
		_, err := io.Copy(w, f)
		w.CloseWithError(errors.Join(err, f.Close()))
	}()
	return r, nil
}

// List implements backup.Store. A directory that does not exist is empty.
func (d directory) List(ctx context.Context, prefix string) ([]string, error) {
	return untilDone(ctx, func() (names []string, err error) {
		root := path.Dir(prefix)
		err = fs.WalkDir(os.DirFS(string(d)), root, func(name string, e fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist): // it may just have been deleted
				return nil
			case err != nil && name != root: // such as lost+found, or a backup taken by another user
				names = append(names, name+"/")
				return fs.SkipDir
			case err != nil:
				return &fs.PathError{Op: "list", Path: d.path(name), Err: errors.Unwrap(err)}
			case !e.IsDir() && strings.HasPrefix(name, prefix):
				names = append(names, name)
			}
			return nil
		})
		return names, err
	})
}

// Delete implements backup.Store. It also removes the directories that it leaves empty.
func (d directory) Delete(ctx context.Context, name string) error {
	_, err := untilDone(ctx, func() (struct{}, error) {
		if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return struct{}{}, err
		}
		d.removeEmptyParents(name)
		return struct{}{}, nil
	})
	return err
}

// removeEmptyParents removes the empty directories above a file. List omits them, so pruning would
// never find them.
func (d directory) removeEmptyParents(name string) {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		// Unlike os.Remove, this spares a file or a symbolic link in the directory's place.
		_ = syscall.Rmdir(d.path(dir))
	}
}
