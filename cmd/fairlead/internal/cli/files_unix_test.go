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
	path := filepath.Join(dir, "acme.jsonl")
	err := new(App).SaveFile(t.Context(), path, "the export", false, hangUp)
	if !errors.Is(err, failure.ErrInterrupted) {
		t.Errorf("got %v, want an interruption", err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the directory holds %v (%v), want nothing", files, err)
	}
}

func TestFileCreatedDuringASaveNeedsForce(t *testing.T) {
	for force, want := range map[bool]string{false: "theirs", true: "ours"} {
		path := filepath.Join(t.TempDir(), "acme.jsonl")
		write := func(_ context.Context, to io.Writer) error {
			_, err := io.WriteString(to, "ours")
			return errors.Join(err, os.WriteFile(path, []byte("theirs"), 0o600))
		}
		err := new(App).SaveFile(t.Context(), path, "the export", force, write)
		got, _ := os.ReadFile(path)
		if string(got) != want || (err == nil) != force {
			t.Errorf("with force %v: the file holds %q (%v), want %q", force, got, err, want)
		}
	}
}
