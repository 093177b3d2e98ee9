package tenantcmd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestManifestFilesSkipSymlinkLoops(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(filepath.Join(dir, "a.yaml"), nil, 0o600),
		os.Symlink(".", filepath.Join(dir, "loop")))
	if err != nil {
		t.Skip(err)
	}
	if files, err := manifestFiles([]string{dir}); err != nil || len(files) != 1 {
		t.Errorf("%d files, want 1: %v", len(files), err)
	}
}
