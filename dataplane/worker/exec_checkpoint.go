package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

const (
	envCheckpointFile = "FAIRLEAD_CHECKPOINT_FILE"
	envYieldFile      = "FAIRLEAD_YIELD_FILE"
	// checkpointFileEvery is how often a running program's files are read and updated.
	checkpointFileEvery = 200 * time.Millisecond
)

// checkpointFiles are the files through which a program stores checkpoints, waits and is asked to
// yield. Their directory is readable only by the worker's user, and is removed after the attempt.
type checkpointFiles struct {
	task    *Task
	dir     string // empty if there are no files
	content []byte // of the checkpoint file when it was last read
	err     error  // why the file's latest content is not a checkpoint
}

// newCheckpointFiles writes the job's last checkpoint. On a full or read-only disk, a job without
// one runs without the files.
func newCheckpointFiles(task *Task) (*checkpointFiles, error) {
	f := &checkpointFiles{task: task, content: task.LastCheckpoint.Body()}
	var err error
	if f.dir, err = os.MkdirTemp("", "fairlead-job-*"); len(f.content) == 0 {
		return f, nil
	}
	if err == nil {
		err = os.WriteFile(f.checkpoint(), f.content, 0o600)
	}

	if err != nil {
		f.remove()
		return nil, fmt.Errorf("write the job's checkpoint: %w", err)
	}
	return f, nil
}

func (f *checkpointFiles) checkpoint() string { return filepath.Join(f.dir, "checkpoint") }
func (f *checkpointFiles) yield() string      { return filepath.Join(f.dir, "yield") }
func (f *checkpointFiles) wait() string       { return filepath.Join(f.dir, "wait") }

func (f *checkpointFiles) env() []string {
	if f.dir == "" {
		return nil
	}
	return []string{
		envCheckpointFile + "=" + f.checkpoint(), envYieldFile + "=" + f.yield(),
		envWaitFile + "=" + f.wait(),
	}
}

func (f *checkpointFiles) remove() {
	if f.dir != "" {
		_ = os.RemoveAll(f.dir) // it is in the temporary directory, which the system cleans
	}
}

// watch keeps the files in step with the task until ctx ends.
func (f *checkpointFiles) watch(ctx context.Context) {
	for asked := false; f.dir != "" && client.Pause(ctx, checkpointFileEvery) == nil; {
		if !f.read() || f.task.ShouldYield() == asked {
			continue
		}
		// A request that cannot be passed on is like one that is ignored.
		asked = !asked
		if asked {
			_ = os.WriteFile(f.yield(), nil, 0o600)
		} else {
			_ = os.Remove(f.yield())
		}
	}
}

// read records the checkpoint file if it has changed, and reports whether the job has a checkpoint.
// An empty file is ignored, because a shell truncates a file before it writes to it.
func (f *checkpointFiles) read() bool {
	if f.dir == "" {
		return false
	}

	content, err := readAtMost(f.checkpoint(), CheckpointBytesMax+1)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		f.err = err
	case len(content) > CheckpointBytesMax:
		f.err = Fatal(fmt.Errorf("%s has more than %d bytes: store the data elsewhere and write a "+
			"reference", envCheckpointFile, CheckpointBytesMax))
	case len(content) > 0 && (f.err != nil || !bytes.Equal(content, f.content)):
		f.content, f.err = content, f.task.checkpoints.record(textPayload(content))
	}
	return len(f.content) > 0
}

func readAtMost(path string, n int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // only read
	return io.ReadAll(io.LimitReader(file, n))
}

// outcome returns the error of a program that has exited with code, given its error without regard
// to checkpoints and waits.
func (f *checkpointFiles) outcome(code int, err error) error {
	switch {
	case err == nil && f.waitOutcome() != nil:
		return Fatal(fmt.Errorf("the program wrote to %s, but exited with 0: exit with %d to wait",
			envWaitFile, ExitYield))
	case err == nil:
		return nil
	case f.err != nil:
		return fmt.Errorf("%w (the checkpoint was not stored: %w)", err, f.err)
	case code != ExitYield:
		return err
	case len(f.content) > 0:
		return cmp.Or(f.waitOutcome(), ErrYield)
	default:
		return cmp.Or(f.waitOutcome(), err)
	}
}

// waitOutcome returns the error that the wait file calls for, or nil if the program has not
// created it. An empty file is invalid: the command that should have filled it has failed.
func (f *checkpointFiles) waitOutcome() error {
	if f.dir == "" {
		return nil
	}

	text, err := readAtMost(f.wait(), waitJSONBytesMax+1)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read %s: %w", envWaitFile, err)
	default:
		return waitFromJSON(envWaitFile, text)
	}
}
