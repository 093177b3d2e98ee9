//go:build unix

package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

func TestHangupLeavesNoPartialFile(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("SIGHUP is ignored, as under nohup")
	}
	hangUp := func(ctx context.Context, _ io.Writer) error {
		if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
			return err
		}
		<-ctx.Done()
		return context.Cause(ctx)
	}
	dir := t.TempDir()
	err := new(App).SaveFile(t.Context(), filepath.Join(dir, "acme.jsonl"), "the export", hangUp)
	if !errors.Is(err, failure.ErrInterrupted) {
		t.Errorf("got %v, want an interruption", err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the directory holds %v (%v), want nothing", files, err)
	}
}
