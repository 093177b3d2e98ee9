package jobcmd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"os"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// runKeyBytesMax leaves space for a line number in an idempotency key.
const runKeyBytesMax = 100

// fileRun identifies one submission of a bulk file and its repetitions. The same run and line
// always produce the same job.
type fileRun struct {
	key        string // the prefix of the lines' idempotency keys
	total      int    // the number of lines, or 0 if unknown
	resumeHint string // tells the user how to resume the run

	// digest replaces key for a pipe inside a job. A pipe's end is unknown, and an attempt may cut
	// it short, so each line's key covers only the lines up to it.
	digest hash.Hash
}

// openBulkFile opens a bulk file. For standard input, file is nil.
func openBulkFile(a *cli.App, name string) (from io.Reader, file *os.File, err error) {
	if name == "-" {
		return a.In, nil, nil
	}
	file, err = os.Open(name)
	if err != nil {
		return nil, nil, failure.New(failure.Usage, "cannot read the bulk file").Wrap(err).
			Fix("specify another file")
	}
	return file, file, nil
}

// rereadable reports whether a file can be read twice. A pipe and standard input (nil) cannot.
func rereadable(file *os.File) bool {
	if file == nil {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode().IsRegular()
}

// rereadableInput returns the rest of the input as a second reader, or nil if it is a stream.
func rereadableInput(from io.Reader) io.Reader {
	file, _ := from.(*os.File) // standard input may be a file too
	if !rereadable(file) {
		return nil
	}
	offset, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil
	}
	return io.NewSectionReader(file, offset, math.MaxInt64-offset)
}

// runOf identifies a run by the user's key, or else by the job whose handler runs the command, or
// else randomly.
func runOf(
	ctx context.Context, a *cli.App, key string, from io.Reader, template *pb.JobSpec,
) (run fileRun, err error) {
	run.key, run.resumeHint = key, "run the same command again; it creates no duplicate jobs"
	switch {
	case key != "":
		err = cmp.Or(cell.CheckID("--idempotency-key", key),
			cli.InvalidIf(len(key) > runKeyBytesMax, "--idempotency-key", "use a shorter key",
				"is %d bytes long, but the limit for a bulk file is %d", len(key), runKeyBytesMax))
	case template.GetParentJobId() != "" || template.GetBatchParent() != "":
		run.digest, err = digestOf(template)
	default:
		run.key = newKey()
		run.resumeHint = "send the same lines again with --idempotency-key " + run.key +
			", which creates no duplicate jobs"
	}

	whole := rereadableInput(from)
	if err != nil || whole == nil {
		return run, err
	}

	if err := run.scan(ctx, a, whole); err != nil {
		return run, err
	}
	if run.digest != nil {
		run.digest.Write([]byte("end")) // or a pipe with these lines would share the last one's key
		run.key, run.digest = run.derivedKey(), nil
	}
	return run, nil
}

// digestOf starts the digest of a run inside a job. It covers that job and the flags, so that the
// handler's other commands get other keys. It omits the tenant, because each has its own keys.
func digestOf(template *pb.JobSpec) (hash.Hash, error) {
	// Without the lease token, every attempt of a parent gives its children the same keys.
	flags := proto.CloneOf(template)
	flags.BatchParent, _, _ = strings.Cut(flags.GetBatchParent(), ":")
	flags.ParentJobId = cmp.Or(flags.GetParentJobId(), flags.GetBatchParent())
	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(flags)
	if err != nil {
		return nil, fmt.Errorf("building the job from the flags: %w", err)
	}

	digest := sha256.New()
	digest.Write(fmt.Appendf(nil, "%d\n%s", len(text), text))
	return digest, nil
}

// scan reads a whole file ahead of its submission, for the total and the digest.
func (r *fileRun) scan(ctx context.Context, a *cli.App, from io.Reader) error {
	lines, progress := newLineReader(from), a.NewProgress()
	defer progress.End()

	for {
		line, err := lines.next()
		switch {
		case errors.Is(err, io.EOF):
			r.total = lines.job
			return nil
		case err != nil:
			return fmt.Errorf("reading the bulk file: %w", err)
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}

		r.note(line)
		progress.Updatef("reading the file: %d lines", line.number)
	}
}

// note adds a line to the digest, if the run has one.
func (r *fileRun) note(line fileLine) {
	if r.digest != nil {
		r.digest.Write(line.text)
		r.digest.Write([]byte{'\n'})
	}
}

func (r *fileRun) derivedKey() string { return "run-" + hex.EncodeToString(r.digest.Sum(nil)[:16]) }

// keyOf returns the idempotency key of the line that was noted last.
func (r *fileRun) keyOf(line fileLine) string {
	if r.digest != nil {
		return fmt.Sprintf("%s-%d", r.derivedKey(), line.job)
	}
	return fmt.Sprintf("%s-%d", r.key, line.job)
}

// announce says how to resume the run. A killed command could not say so later.
func (r *fileRun) announce(a *cli.App) {
	if r.key == "" {
		a.Notef("To resume this run if it is interrupted, repeat the command in the same job.")
		return
	}
	a.Notef("To resume this run if it is interrupted, add --idempotency-key %s", r.key)
}

// correctionHint says how to submit rejected lines without repeating the others.
func (r *fileRun) correctionHint() string {
	if r.key == "" {
		return "resolve the errors listed above, and submit only those lines again"
	}
	return "resolve the errors listed above, and submit the whole file again with " +
		"--idempotency-key " + display.ShellWord(r.key) + "; add and remove no lines, " +
		"because earlier jobs are recognized by their position"
}
