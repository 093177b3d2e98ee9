package harness

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

// ReleasedCommit is the commit of the latest release. Its agents must interoperate with current
// ones, and its data must open, like that of all earlier releases. e2e/compat has samples of each.
const ReleasedCommit = "51f4a7dca"

// ReleasedLevel is the highest feature level of [ReleasedCommit].
const ReleasedLevel = 15

// Released returns the path of the released fairlead, built from the repository's history once for
// all tests of the process. It skips the test where the history is not there, as in a shallow
// clone.
func Released(tb testing.TB) string {
	tb.Helper()
	return build(tb, ReleasedCommit, "", func(module string) string {
		return releasedSource(tb, module)
	})
}

// releasedSource returns a directory with the release's source.
func releasedSource(tb testing.TB, module string) string {
	tb.Helper()
	git := exec.CommandContext(tb.Context(), "git", "-C", module, "cat-file", "-e", ReleasedCommit)
	if _, err := launch.Output(git); err != nil {
		tb.Skipf("no released binary: fetch the whole history: %v", err)
	}
	if _, err := exec.LookPath("bash"); err != nil {
		tb.Skipf("no released binary: %v", err)
	}

	dir, script := tb.TempDir(), filepath.Join(module, ".ci", "unpack")
	_, err := launch.Output(exec.CommandContext(tb.Context(), "bash", script, ReleasedCommit, dir))
	must(tb, err)
	return dir
}

// Unpack writes the files of a tar archive into dir.
func Unpack(dir string, archive io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // nothing is written through it any more
	for r := tar.NewReader(archive); ; {
		head, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if head.Typeflag != tar.TypeReg {
			continue
		}
		name := filepath.FromSlash(head.Name)
		if err := root.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			return err
		}
		f, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, os.FileMode(head.Mode&0o700))
		if err != nil {
			return err
		}
		_, err = io.Copy(f, r)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
}
