package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/internal/sdkrpc"
)

// ErrNoAttempt is returned by [Use] when its context does not belong to an attempt.
var ErrNoAttempt = errors.New("worker: the context is not that of an attempt")

// Use adds amount to the resource usage of ctx's attempt, in the resource's own unit with a
// precision of one millionth. The resources are cpu_ms, tokens, memory_byte_ms, read_bytes,
// write_bytes, network_bytes and calls. The total is reported with each lease extension and with
// every kind of outcome. It settles the job's budgets, and a cell that charges by a resource uses
// it to learn job costs. Usage added after the handler returns is lost. An amount of 0 counts as a
// report: it returns the job's estimate to its budgets.
//
// Use returns a *[cell.FieldError] if the resource is unknown or the amount or total is out of
// range, and [ErrNoAttempt] outside an attempt. It adds nothing in those cases. It may be called
// concurrently.
func Use(ctx context.Context, resource string, amount float64) error {
	u, ok := ctx.Value(usageKey{}).(*usage)
	if !ok {
		return ErrNoAttempt
	}
	return u.add(resource, amount)
}

type usageKey struct{}

// usage accumulates one attempt's resource usage.
type usage struct {
	mu       sync.Mutex
	used     cell.Resources
	reported resourceSet
	// written is the usage in a running program's usage file so far.
	written cell.Resources
	fault   error // the first error in usage that a program or endpoint reported
}

// resourceSet says of each [cell.Resource] whether it is a member.
type resourceSet [len(cell.Resources{})]bool

// withZeros adds a zero to amounts, which may be nil, for each member that it lacks.
func (s resourceSet) withZeros(amounts map[string]float64) map[string]float64 {
	for i, member := range s {
		if !member {
			continue
		}
		if amounts == nil {
			amounts = map[string]float64{}
		}
		if name := cell.Resource(i).String(); amounts[name] == 0 {
			amounts[name] = 0
		}
	}
	return amounts
}

// attemptContext combines a context with its attempt's task and usage in one allocation.
type attemptContext struct {
	context.Context //nolint:containedctx // it is one

	task  *Task
	usage usage
	waits waitState
}

// Value implements [context.Context].
func (c *attemptContext) Value(key any) any {
	switch key.(type) {
	case usageKey:
		return &c.usage
	case taskKey:
		return c.task
	case sdkrpc.ParentJobKey:
		return c.task.ID
	default:
		return c.Context.Value(key)
	}
}

func (u *usage) add(resource string, amount float64) error {
	more, err := cell.ParseResources("resources", map[string]float64{resource: amount})
	if err != nil {
		return err
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	sum := u.used
	for i, n := range more {
		sum[i] += n // no overflow: both are at most ResourceMax
	}

	if err := sum.Check("resources"); err != nil {
		return err
	}

	u.used = sum
	kind, _ := cell.ParseResource("resources", resource) // ParseResources has validated it
	u.reported[kind] = true
	return nil
}

func (u *usage) reportedResources() resourceSet {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.reported
}

// take returns the usage and the first parse error.
func (u *usage) take() (cell.Resources, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.used, u.fault
}

// soFar returns the usage of an attempt that may still be running.
func (u *usage) soFar() cell.Resources {
	u.mu.Lock()
	defer u.mu.Unlock()
	total := u.used
	for i, n := range u.written {
		total[i] = max(total[i], n)
	}
	return total
}

// addText parses and adds name=amount pairs, split at any of separators. It records the first error
// and continues, because bad usage data should not fail a job.
func (u *usage) addText(text, separators string) {
	for pair := range strings.FieldsFuncSeq(text, func(r rune) bool {
		return strings.ContainsRune(separators, r)
	}) {
		pair = strings.TrimSpace(pair)
		if pair == "" {
			continue
		}

		name, number, ok := strings.Cut(pair, "=")
		amount, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if !ok || err != nil {
			err = fmt.Errorf("%.100q is not a resource and an amount: write it as tokens=812", pair)
		} else {
			err = u.add(strings.TrimSpace(name), amount)
		}

		if err != nil {
			u.recordError(err)
		}
	}
}

func (u *usage) recordError(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.fault = cmp.Or(u.fault, err)
}

// addUsageText calls [usage.addText] for ctx's attempt, if there is one.
func addUsageText(ctx context.Context, text, separators string) {
	if u, ok := ctx.Value(usageKey{}).(*usage); ok {
		u.addText(text, separators)
	}
}

// usageBytesMax limits the size of a usage file.
const usageBytesMax = 64 << 10

// usageFile is the file in which a program reports one attempt's usage.
type usageFile struct{ path string }

// newUsageFile creates an empty file that only the worker's user can read. If that fails, for
// example on a full disk, the program runs without one.
func newUsageFile() usageFile {
	f, err := os.CreateTemp("", "fairlead-usage-*")
	if err != nil {
		return usageFile{}
	}
	_ = f.Close() // nothing was written
	return usageFile{f.Name()}
}

func (f usageFile) env() []string {
	if f.path == "" {
		return nil
	}
	return []string{envUsageFile + "=" + f.path}
}

// read returns the file's text, which is empty if the program removed the file.
func (f usageFile) read() (string, error) {
	text, err := readAtMost(f.path, usageBytesMax+1)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err == nil && len(text) > usageBytesMax {
		err = fmt.Errorf("%s has more than %d bytes", envUsageFile, usageBytesMax)
	}
	return string(text), err
}

// usagePollInterval is how often the usage file of a running program is read.
const usagePollInterval = time.Second

// watch passes the file's complete lines on to lease extensions until ctx ends.
func (f usageFile) watch(ctx context.Context) {
	u, ok := ctx.Value(usageKey{}).(*usage)
	for ok && f.path != "" && client.Pause(ctx, usagePollInterval) == nil {
		var parsed usage
		text, _ := f.read() // finish reports errors
		parsed.addText(text[:strings.LastIndexByte(text, '\n')+1], "\n")
		u.mu.Lock()
		u.written = parsed.used
		u.mu.Unlock()
	}
}

// finish records the usage in the file and removes it.
func (f usageFile) finish(ctx context.Context) {
	if f.path == "" {
		return
	}
	defer os.Remove(f.path) //nolint:errcheck // the program may have removed it

	text, err := f.read()
	u, ok := ctx.Value(usageKey{}).(*usage)
	switch {
	case !ok:
	case err != nil:
		u.recordError(err)
	default:
		u.addText(text, "\n")
	}
}
