package jobcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/ordering"
)

const (
	// Limits on one call. The API accepts 500 jobs and 4 MiB.
	batchJobsMax  = 500
	batchBytesMax = 3 << 20
	// batchPause is how long to wait for more lines before sending a partial batch.
	batchPause = 100 * time.Millisecond
	// rejectedShown limits how many rejected lines are listed. In a file of the wrong kind, every
	// line is rejected.
	rejectedShown = 100
	// batchOutageMax is how long a server that has responded before may be unavailable before the
	// submission stops.
	batchOutageMax = 5 * time.Minute
)

// fileSubmitter submits the lines of a bulk file in batches of up to 500 jobs.
type fileSubmitter struct {
	a        *cli.App
	template *pb.JobSpec
	session  *cli.Session // nil for a dry run
	list     *output.List[*pb.SubmitResult]
	printer  *output.Printer
	run      fileRun
	progress *cli.Progress
	large    bool // several calls may be in flight; see isLarge

	pending   []queued // not yet sent
	bytes     int
	calls     []*fileCall // sent but not yet finished, in the file's order
	callers   sync.WaitGroup
	responded bool // whether the server has responded
	retried   bool // whether anything had to be sent again
	caveats   caveats
	// failed has the first rejected line of each sequence. If a line cannot be parsed, its sequence
	// is unknown, and unparsed stops all of them.
	failed   ordering.Failures[int]
	unparsed int

	accepted, duplicates, rejected int
	lastSent                       int          // the last line that was sent and needs no retry
	firstRejected                  int          // the first rejected line
	code                           failure.Code // the exit code for that line
}

// queued is a job and its line number.
type queued struct {
	spec *pb.JobSpec
	line int
}

// submitBulkFile submits every line of f's file. template supplies the fields that a line omits.
func submitBulkFile(
	ctx context.Context, a *cli.App, l *config.Loaded, f *submitFlags, template *pb.JobSpec,
) error {
	from, file, err := openBulkFile(a, f.batchFile)
	if err != nil {
		return err
	}
	if file != nil {
		defer file.Close() //nolint:errcheck // only read
	}
	p := a.Printer(l)
	b := &fileSubmitter{a: a, template: template, printer: p, list: output.NewList(p, resultView())}
	if !f.dryRun {
		if b.session, err = a.Dial(l, cli.RoleTenant); err != nil {
			return err
		}
	}
	template.IdempotencyKey = "" // each line derives its own key from the run's
	if b.run, err = runOf(ctx, a, f.key, file, template); err != nil {
		return err
	}
	b.progress, b.large = a.NewProgress(), isLarge(file)
	err = b.submitAll(ctx, from)
	b.progress.End()
	// Keep machine-readable output well-formed after an error.
	if !f.dryRun && (err == nil || !p.Human()) {
		err = errors.Join(err, b.list.Close())
	}
	if err != nil {
		return err
	}
	return b.summarize(f.dryRun)
}

// summarize prints the totals, and returns an error if any line was rejected.
func (b *fileSubmitter) summarize(dryRun bool) error {
	if dryRun {
		b.a.Notef("Dry run: nothing was sent. %d jobs are valid, and %d lines are invalid.", b.accepted,
			b.rejected)
	} else {
		b.a.Notef("Accepted %d jobs and rejected %d lines.", b.accepted, b.rejected)
	}
	b.caveats.print(b.a)
	if b.duplicates > 0 {
		b.a.Notef("%d of them were accepted earlier and will not run again. To submit them as new "+
			"jobs, pass a new --idempotency-key.", b.duplicates)
	}
	if b.rejected == 0 {
		return nil
	}
	return failure.Newf(b.code, "%d of %d lines were rejected", b.rejected, b.rejected+b.accepted).
		Fix("resolve the errors listed above, and submit the whole file again with " +
			"--idempotency-key " + display.ShellWord(b.run.key) + "; add and remove no lines, " +
			"because earlier jobs are recognized by their position")
}

// submitAll submits lines as they arrive, and flushes whenever the input pauses.
func (b *fileSubmitter) submitAll(ctx context.Context, from io.Reader) error {
	ctx, stop := context.WithCancel(ctx)
	lines := make(chan fileLine)
	var end error
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(lines)
		end = readLines(ctx, cli.ContextReader(ctx, from), lines)
	})
	defer reader.Wait()
	defer b.callers.Wait()
	defer stop()

	pause := time.NewTimer(batchPause)
	defer pause.Stop()
	for {
		select {
		case line, more := <-lines:
			if !more {
				if end != nil {
					return b.stopped(ctx,
						failure.New(failure.Usage, "cannot read the rest of the bulk file").
							Wrap(end))
				}
				return b.flush(ctx)
			}
			if err := b.enqueue(ctx, line); err != nil {
				return err
			}
			pause.Reset(batchPause)
		case <-b.oldestDone():
			if err := b.finishOldest(ctx); err != nil {
				return err
			}
			pause.Reset(batchPause)
		case <-pause.C:
			if err := b.flush(ctx); err != nil {
				return err
			}
		}
	}
}

// readLines sends every line to a channel. If ctx is done first, it returns the cause.
func readLines(ctx context.Context, from io.Reader, to chan<- fileLine) error {
	lines := newLineReader(from)
	for {
		line, err := lines.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		line.text = bytes.Clone(line.text)
		select {
		case to <- line:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// enqueue adds a line's job to the pending batch, which it sends first if it is full.
func (b *fileSubmitter) enqueue(ctx context.Context, line fileLine) error {
	if line.tooLong {
		b.reject(line.number, failure.Usage,
			fmt.Sprintf("the line is longer than %d bytes: store the data elsewhere and submit a "+
				"reference to it", lineBytesMax))
		b.unparsed = cmp.Or(b.unparsed, line.number)
		return nil
	}
	if err := checkLayout(line); err != nil {
		return err
	}
	spec, err := b.spec(line)
	if err != nil {
		b.reject(line.number, failure.Usage, err.Error())
		if spec == nil {
			b.unparsed = cmp.Or(b.unparsed, line.number)
		} else {
			b.failed.Add(spec, line.number)
		}
		return nil
	}
	size := proto.Size(spec)
	if len(b.pending) == batchJobsMax || b.bytes+size > batchBytesMax {
		if err := b.send(ctx); err != nil {
			return err
		}
	}
	if err := b.finishRelated(ctx, spec); err != nil {
		return err
	}
	if earlier := b.overtaken(spec); earlier != 0 {
		b.reject(line.number, failure.Usage, fmt.Sprintf(
			"not sent, to keep the order of its sequence or unique key: line %d was rejected", earlier))
		return nil
	}
	b.pending, b.bytes = append(b.pending, queued{spec, line.number}), b.bytes+size
	return nil
}

// overtaken returns the rejected line that a job might overtake, or 0.
func (b *fileSubmitter) overtaken(spec *pb.JobSpec) int {
	if _, ordered := ordering.KeyOf(spec); !ordered {
		return 0
	}
	earlier, _ := b.failed.Before(spec)
	return cmp.Or(earlier, b.unparsed)
}

// checkLayout returns an error if the first line shows that the file does not have one job per
// line.
func checkLayout(line fileLine) error {
	if line.job > 1 || !bytes.HasPrefix(line.text, []byte("[")) && !bytes.Equal(line.text, []byte("{")) {
		return nil
	}
	what, filter := "the bulk file is a JSON array, but must have one job per line", "'.[]'"
	if line.text[0] == '{' {
		what, filter = "the bulk file has multi-line jobs, but must have one job per line", "."
	}
	return failure.Usagef("convert it to one job per line, for example with: jq -c "+filter+" FILE",
		"%s", what)
}

// spec returns the job of one line, merged over the template.
func (b *fileSubmitter) spec(line fileLine) (*pb.JobSpec, error) {
	own, err := cli.ParseSpec(line.text)
	if err != nil {
		return nil, err
	}
	spec := proto.CloneOf(b.template)
	if own.GetNotBefore() != nil || own.GetDelay() != nil { // the two are mutually exclusive
		spec.NotBefore, spec.Delay = nil, nil
	}
	if own.GetDeadline() != nil || own.GetDeadlineAfter() != nil {
		spec.Deadline, spec.DeadlineAfter = nil, nil
	}
	if len(own.GetConcurrencyKeys()) > 0 { // merging would append them
		spec.ConcurrencyKeys = nil
	}
	proto.Merge(spec, own)
	cli.GuardAtMostOnce(spec)
	if spec.GetIdempotencyKey() == "" {
		spec.IdempotencyKey = fmt.Sprintf("%s-%d", b.run.key, line.job)
	}
	setAbsoluteDeadline(spec, b.a.Now())
	return spec, checkSpec(spec, lineFields)
}

func (b *fileSubmitter) counts() string {
	of := ""
	if b.run.total > 0 {
		of = fmt.Sprintf(" of %d", b.run.total)
	}
	return fmt.Sprintf("%d%s jobs accepted, %d lines rejected", b.accepted, of, b.rejected)
}

// stopped returns the error for a submission that ends early, with its progress and how to resume
// it.
func (b *fileSubmitter) stopped(ctx context.Context, why *failure.Problem) error {
	if ctx.Err() != nil {
		why = &failure.Problem{Code: failure.Interrupted, What: "interrupted", Err: context.Cause(ctx)}
	}

	progress := fmt.Sprintf("%d jobs accepted", b.accepted)
	if b.lastSent > 0 {
		progress += fmt.Sprintf(", up to line %d", b.lastSent)
	}
	later, err := b.abandonCalls()
	if err != nil {
		return err
	}
	if later > 0 {
		progress += fmt.Sprintf(", and %d from later lines", later)
	}

	if why.Why != "" {
		progress = why.Why + "\n" + progress
	}
	why.Why, why.Remedy = progress, "to continue, "+b.run.resumeHint
	return why
}

// show prints the jobs that would be sent, one per line.
func (b *fileSubmitter) show() error {
	b.accepted += len(b.pending)
	for _, q := range b.pending {
		if err := b.printer.Line(q.spec); err != nil {
			return err
		}
	}
	b.pending, b.bytes = b.pending[:0], 0
	return nil
}

func (b *fileSubmitter) reject(line int, code failure.Code, why string) {
	// Rejections can arrive out of order: the server's come after those of later malformed lines.
	if b.rejected == 0 || line < b.firstRejected {
		b.firstRejected, b.code = line, code
	}
	b.rejected++
	b.progress.End()
	switch {
	case b.rejected <= rejectedShown:
		b.a.Notef("line %d: %s", line, output.Safe(why))
	case b.rejected == rejectedShown+1:
		b.a.Notef("Further rejected lines are counted but not shown.")
	}
}

func resultView() output.View[*pb.SubmitResult] {
	return output.NewView((*pb.SubmitResult).GetJobId, func(r *pb.SubmitResult, f *output.Fields) {
		f.Column("JOB", r.GetJobId())
		f.Column("STATE", stateText(r.GetState()))
		f.Column("DUPLICATE", yesNo(r.GetDuplicate()))
	})
}

// caveats accumulates the warnings about the jobs of a bulk file.
type caveats struct {
	overflowed, late int
	deadline, quota  string // the last warnings
}

func (c *caveats) add(r *pb.SubmitResult) {
	c.quota = cmp.Or(r.GetQuotaWarning(), c.quota)
	if r.GetSidelined() {
		c.overflowed++
	}
	if r.GetDeadlineWarning() != "" {
		c.late, c.deadline = c.late+1, r.GetDeadlineWarning()
	}
}

func (c *caveats) print(a *cli.App) {
	if c.overflowed > 0 {
		a.Notef("%d of them are in the overflow queue: %s.", c.overflowed, cli.OverflowExplanation)
	}
	noteWarning(a, c.quota)
	if c.late > 0 {
		a.Notef("Warning: %d of them will probably expire. Last warning: %s.", c.late,
			output.Safe(c.deadline))
	}
}
