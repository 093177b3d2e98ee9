package target

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// Pruning sees only files, so it would never delete the directories of a failed backup.
func TestFailedPutLeavesNoDirectory(t *testing.T) {
	for other, want := range map[string][]string{
		"":                    {"."},
		"backup/control.snap": {".", "backup", "backup/control.snap"},
		"backup/cells/b.snap": {".", "backup", "backup/cells", "backup/cells/b.snap"},
	} {
		store := directory(t.TempDir())
		if other != "" {
			if err := store.Put(t.Context(), other, strings.NewReader("data")); err != nil {
				t.Fatal(err)
			}
		}

		err := store.Put(t.Context(), "backup/cells/a.snap", iotest.ErrReader(io.ErrClosedPipe))
		if !errors.Is(err, io.ErrClosedPipe) {
			t.Fatalf("Put returned %v, want the reader's error", err)
		}

		var got []string
		collect := func(name string, _ fs.DirEntry, err error) error {
			got = append(got, name)
			return err
		}
		err = fs.WalkDir(os.DirFS(string(store)), ".", collect)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("the target has %q (%v), want %q", got, err, want)
		}
	}
}

// An operator may have moved the shared records to another disk.
func TestLinkedDirectoryIsKept(t *testing.T) {
	store := directory(t.TempDir())
	if err := os.Symlink(t.TempDir(), store.path("hours")); err != nil {
		t.Skip(err)
	}
	if err := store.Put(t.Context(), "hours/kept", strings.NewReader("data")); err != nil {
		t.Fatal(err)
	}

	_ = store.Put(t.Context(), "hours/failed", iotest.ErrReader(io.ErrClosedPipe))
	if err := store.Delete(t.Context(), "hours/expired"); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(store.path("hours/kept")); err != nil {
		t.Error(err)
	}
}
