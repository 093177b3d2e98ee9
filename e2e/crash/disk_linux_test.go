package crash

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// disk is a file system that can lose power. SIGKILL cannot reveal a missing sync, because the page
// cache outlives the process. A power cut undoes writes and sizes unless the file was synced, and
// names unless their directory was. That is the minimum that POSIX guarantees, and stricter than
// common file systems.
type disk struct {
	t     *testing.T
	at    string // where it is mounted
	back  string // the backing directory
	trash string // removed files that a power cut restores
	lies  bool   // acknowledges syncs without syncing

	server *fuse.Server

	mu    sync.Mutex
	undos []undo
	open  map[uint64]*os.File // by inode: a name may have changed by the time its file is undone
	saved int                 // names in trash
}

// undo reverts one change, unless its inode is synced first.
type undo struct {
	inode uint64
	what  string
	do    func() error
}

// newDisk returns a mounted disk. It skips the test if mounting is not permitted.
func newDisk(t *testing.T, lies bool) *disk {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root may mount the file system that loses power")
	}
	if _, err := os.Stat("/dev/fuse"); err != nil {
		t.Skipf("this machine has no file systems in user space: %v", err)
	}
	dir := t.TempDir()
	d := &disk{
		t: t, at: filepath.Join(dir, "disk"), back: filepath.Join(dir, "back"),
		trash: filepath.Join(dir, "trash"), lies: lies,
	}
	for _, path := range []string{d.at, d.back, d.trash} {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	d.mount()
	t.Cleanup(d.unmount)
	return d
}

func (d *disk) mount() {
	d.t.Helper()
	root, err := fs.NewLoopbackRoot(d.back)
	if err != nil {
		d.t.Fatal(err)
	}
	loopback, ok := root.(*fs.LoopbackNode)
	if !ok {
		d.t.Fatalf("the root is a %T", root)
	}
	n := &node{LoopbackNode: loopback, disk: d}
	loopback.RootData.RootNode = n
	d.open = map[uint64]*os.File{}
	options := &fs.Options{
		DirectMountStrict: true, FsName: "fairlead-test", DisableXAttrs: true,
	}
	if d.server, err = fs.Mount(d.at, n, options); err != nil {
		d.t.Skipf("this machine does not let the test mount a file system: %v", err)
	}
}

func (d *disk) unmount() {
	d.t.Helper()
	if d.server == nil {
		return
	}
	if err := d.server.Unmount(); err != nil {
		d.t.Errorf("unmounting the disk: %v", err)
		return
	}
	d.server = nil
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.open {
		if err := f.Close(); err != nil {
			d.t.Error(err)
		}
	}
}

// cut discards all unsynced changes, remounts the disk, and returns the kinds of changes that were
// lost. Processes with open files must be killed first.
func (d *disk) cut() (lost []string) {
	d.t.Helper()
	if err := d.server.Unmount(); err != nil {
		d.t.Fatalf("unmounting the disk: %v", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, u := range slices.Backward(d.undos) {
		if err := u.do(); err != nil {
			d.t.Fatalf("undoing %s: %v", u.what, err)
		}
		lost = append(lost, u.what)
	}
	d.undos = nil
	slices.Sort(lost)
	lost = slices.Compact(lost)
	for _, f := range d.open {
		if err := f.Close(); err != nil {
			d.t.Fatal(err)
		}
	}
	d.mount()
	return lost
}

// synced drops an inode's undo records.
func (d *disk) synced(inode uint64) {
	if !d.lies {
		d.undos = slices.DeleteFunc(d.undos, func(u undo) bool { return u.inode == inode })
	}
}

// keep moves or links a name to a place from which undo can restore it.
func (d *disk) keep() string {
	d.saved++
	return filepath.Join(d.trash, fmt.Sprint(d.saved))
}

// node is a file or a directory of a disk. Its methods record how to undo their changes.
type node struct {
	*fs.LoopbackNode
	disk *disk
}

func (n *node) WrapChild(_ context.Context, ops fs.InodeEmbedder) fs.InodeEmbedder {
	loopback, ok := ops.(*fs.LoopbackNode)
	if !ok {
		panic(fmt.Sprintf("crash: a child of type %T", ops))
	}
	return &node{LoopbackNode: loopback, disk: n.disk}
}

func (n *node) inode() uint64 { return n.StableAttr().Ino }

func (n *node) path() string {
	return filepath.Join(n.disk.back, n.Path(n.Root()))
}

// note remembers how to undo a change of n.
func (n *node) note(what string, do func() error) {
	what += " " + n.Path(n.Root())
	n.disk.undos = append(n.disk.undos, undo{inode: n.inode(), what: what, do: do})
}

// handle returns the underlying file or directory, which stays valid after a rename.
func (n *node) handle() (*os.File, error) {
	if f := n.disk.open[n.inode()]; f != nil {
		return f, nil
	}
	flags := os.O_RDWR
	if n.IsDir() {
		flags = os.O_RDONLY
	}
	f, err := os.OpenFile(n.path(), flags, 0)
	if err == nil {
		n.disk.open[n.inode()] = f
	}
	return f, err
}

// noteBytes records the file's size and length bytes at off.
func (n *node) noteBytes(off, length int64) error {
	f, err := n.handle()
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	old := make([]byte, max(0, min(length, size-off)))
	if _, err := f.ReadAt(old, off); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	n.note("a write to", func() error {
		if _, err := f.WriteAt(old, off); err != nil {
			return err
		}
		return f.Truncate(size)
	})
	return nil
}

func (n *node) Write(
	ctx context.Context, f fs.FileHandle, data []byte, off int64,
) (uint32, syscall.Errno) {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	if err := n.noteBytes(off, int64(len(data))); err != nil {
		return 0, fs.ToErrno(err)
	}
	w, ok := f.(fs.FileWriter)
	if !ok {
		return 0, syscall.EBADF
	}
	return w.Write(ctx, data, off)
}

func (n *node) Writev(
	ctx context.Context, f fs.FileHandle, data [][]byte, off int64,
) (uint32, syscall.Errno) {
	return n.Write(ctx, f, slices.Concat(data...), off)
}

func (n *node) Allocate(
	ctx context.Context, f fs.FileHandle, off, size uint64, mode uint32,
) syscall.Errno {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	if err := n.noteBytes(int64(off), int64(size)); err != nil {
		return fs.ToErrno(err)
	}
	a, ok := f.(fs.FileAllocater)
	if !ok {
		return syscall.EBADF
	}
	return a.Allocate(ctx, off, size, mode)
}

func (n *node) Setattr(
	ctx context.Context, f fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut,
) syscall.Errno {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	if size, ok := in.GetSize(); ok {
		const all = 1 << 40
		if err := n.noteBytes(int64(size), all); err != nil {
			return fs.ToErrno(err)
		}
	}
	return n.LoopbackNode.Setattr(ctx, f, in, out)
}

// CopyFileRange makes the kernel read and write instead.
func (n *node) CopyFileRange(
	context.Context, fs.FileHandle, uint64, *fs.Inode, fs.FileHandle, uint64, uint64, uint64,
) (uint32, syscall.Errno) {
	return 0, syscall.ENOSYS
}

func (n *node) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	n.disk.synced(n.inode())
	return 0
}

// noteName remembers that a name appeared in the directory n.
func (n *node) noteName(name string) syscall.Errno {
	dir, err := n.handle()
	if err != nil {
		return fs.ToErrno(err)
	}
	n.note("the name "+name+" in", func() error {
		return os.RemoveAll(filepath.Join("/proc/self/fd", fmt.Sprint(dir.Fd()), name))
	})
	return 0
}

func (n *node) Create(
	ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut,
) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	if errno := n.noteName(name); errno != 0 {
		return nil, nil, 0, errno
	}
	inode, f, fuseFlags, errno := n.LoopbackNode.Create(ctx, name, flags, mode, out)
	return inode, seen(f), fuseFlags, errno
}

func (n *node) Open(
	ctx context.Context, flags uint32,
) (fs.FileHandle, uint32, syscall.Errno) {
	f, fuseFlags, errno := n.LoopbackNode.Open(ctx, flags)
	return seen(f), fuseFlags, errno
}

// openFile is an open file whose writes go through the disk instead of the kernel's passthrough.
type openFile struct{ *fs.LoopbackFile }

func (openFile) PassthroughFd() (int, bool) { return 0, false }

func seen(f fs.FileHandle) fs.FileHandle {
	if l, ok := f.(*fs.LoopbackFile); ok {
		return openFile{l}
	}
	return f
}

func (n *node) Mkdir(
	ctx context.Context, name string, mode uint32, out *fuse.EntryOut,
) (*fs.Inode, syscall.Errno) {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	if errno := n.noteName(name); errno != 0 {
		return nil, errno
	}
	return n.LoopbackNode.Mkdir(ctx, name, mode, out)
}

// Unlink moves the file aside, so that a power cut can restore it.
func (n *node) Unlink(_ context.Context, name string) syscall.Errno { return n.remove(name) }

// Rmdir is Unlink for a directory.
func (n *node) Rmdir(_ context.Context, name string) syscall.Errno {
	entries, err := os.ReadDir(filepath.Join(n.path(), name))
	if err != nil {
		return fs.ToErrno(err)
	}
	if len(entries) > 0 {
		return syscall.ENOTEMPTY
	}
	return n.remove(name)
}

func (n *node) remove(name string) syscall.Errno {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	dir, err := n.handle()
	if err != nil {
		return fs.ToErrno(err)
	}
	kept := n.disk.keep()
	if err := os.Rename(filepath.Join(n.path(), name), kept); err != nil {
		return fs.ToErrno(err)
	}
	n.note("the removal of "+name+" from", func() error {
		return renameAt(unix.AT_FDCWD, kept, int(dir.Fd()), name)
	})
	return 0
}

func renameAt(fromDir int, from string, toDir int, to string) error {
	if err := unix.Renameat(fromDir, from, toDir, to); err != nil {
		return fmt.Errorf("renaming %s to %s: %w", from, to, err)
	}
	return nil
}

func (n *node) Rename(
	ctx context.Context, name string, newParent fs.InodeEmbedder, newName string, flags uint32,
) syscall.Errno {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	to, ok := newParent.(*node)
	if !ok || flags != 0 {
		return syscall.EINVAL
	}
	fromDir, err := n.handle()
	if err != nil {
		return fs.ToErrno(err)
	}
	toDir, err := to.handle()
	if err != nil {
		return fs.ToErrno(err)
	}
	kept := ""
	if target := filepath.Join(to.path(), newName); exists(target) {
		kept = n.disk.keep()
		if err := os.Link(target, kept); err != nil {
			return fs.ToErrno(err)
		}
	}
	if errno := n.LoopbackNode.Rename(ctx, name, to, newName, flags); errno != 0 {
		return errno
	}
	to.note("the rename of "+name+" to "+newName+" in", func() error {
		if err := renameAt(int(toDir.Fd()), newName, int(fromDir.Fd()), name); err != nil {
			return err
		}
		if kept == "" {
			return nil
		}
		return renameAt(unix.AT_FDCWD, kept, int(toDir.Fd()), newName)
	})
	return 0
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// openDir is an open directory whose syncs the disk records.
type openDir struct {
	fs.FileReaddirenter
	fs.FileReleasedirer
	fs.FileSeekdirer
	node *node
}

func (o *openDir) Fsyncdir(ctx context.Context, flags uint32) syscall.Errno {
	return o.node.Fsync(ctx, nil, flags)
}

func (n *node) OpendirHandle(
	ctx context.Context, flags uint32,
) (fs.FileHandle, uint32, syscall.Errno) {
	h, fuseFlags, errno := n.LoopbackNode.OpendirHandle(ctx, flags)
	if errno != 0 {
		return nil, 0, errno
	}
	entries, canRead := h.(fs.FileReaddirenter)
	release, canRelease := h.(fs.FileReleasedirer)
	seek, canSeek := h.(fs.FileSeekdirer)
	if !canRead || !canRelease || !canSeek {
		return nil, 0, syscall.ENOTSUP
	}
	return &openDir{entries, release, seek, n}, fuseFlags, 0
}
