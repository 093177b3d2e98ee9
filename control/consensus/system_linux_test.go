package consensus

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	for name, fs := range map[string]*syscall.Statfs_t{
		"shared folder":    {Bsize: 1 << 20, Frsize: 4096},
		"no fragment size": {Bsize: 4096},
	} {
		if got := blockBytes(fs); got != 4096 {
			t.Errorf("%s: got %d bytes, want 4096", name, got)
		}
	}
}

func TestFailingDiskHasARemedy(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.EUCLEAN, syscall.EBADMSG} {
		for _, op := range []string{"open", opRead, opSync} {
			err := classify(&os.PathError{Op: op, Path: "segment", Err: cause})
			if got := Remedy(err); !strings.Contains(got, "check the disk") {
				t.Errorf("%v: got the remedy %q", err, got)
			}
		}
	}
}
