package admit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
)

// Job is a submission before its content is packed.
type Job struct {
	engine.Spec
	engine.Parts
}

// Spec fills in a submission's defaults, and returns a *cell.FieldError for the first invalid
// field. prefix, such as "job.", is prepended to field names.
func (l Limits) Spec(now cell.Instant, prefix string, job *Job) error {
	l.fill(job)
	return cmp.Or(
		operation(prefix+"operation", job.Operation),
		l.payload(prefix+"payload", "payload_bytes_max", l.PayloadBytesMax, &job.Payload),
		key(prefix+"idempotency_key", job.Key),
		options(prefix, &job.Scheduling),
		times(now, prefix, job),
		span(prefix+"execution_timeout", job.ExecutionTimeout, ExecutionMin, ExecutionMax),
		cell.CheckCost(prefix+"cost", int64(job.Cost)),
		retry(prefix, job.Retry),
		labels(prefix+"labels", job.Labels),
		span(prefix+"retention", job.Retention, time.Second, RetentionMax),
		text(prefix+"traceparent", job.Traceparent, TraceparentBytesMax),
		concurrencyKeys(prefix+"concurrency_keys", job.Keys),
		resources(prefix+"resources", job.Resources),
		job.Budgets.CheckBudgets(prefix+"budgets"),
	)
}

func (l Limits) fill(job *Job) {
	if job.ExecutionTimeout == 0 {
		job.ExecutionTimeout = l.ExecutionDefault
	}
	if l.Retention != 0 {
		job.Retention = min(cmp.Or(job.Retention, l.Retention), l.Retention)
	}

	if job.Retention == 0 {
		job.Retention = l.RetentionDefault
		//nolint:gosec // at most 30 days
		job.Retry.FailedRetentionSeconds = int32(l.FailedRetentionDefault / time.Second)
	}

	if job.Retry.AttemptsMax == 0 {
		job.Retry.AttemptsMax = l.AttemptsDefault
	}
	if job.Retry.DelayMax == 0 {
		job.Retry.DelayMax = max(l.RetryDelayMax, job.Retry.DelayMin)
	}
	if job.Retry.DelayMin == 0 {
		job.Retry.DelayMin = min(l.RetryDelayMin, job.Retry.DelayMax)
	}
	slices.SortFunc(job.Labels, func(a, b engine.Label) int {
		return strings.Compare(a.Name, b.Name)
	})
}

// Result returns a *cell.FieldError if a result is invalid or too large.
func (l Limits) Result(field string, p *engine.Payload) error {
	return l.payload(field, "result_bytes_max", l.ResultBytesMax, p)
}

// Checkpoint returns a *cell.FieldError if p cannot be stored as a job's checkpoint.
func Checkpoint(field string, p *engine.Payload) error {
	if len(p.Data) > CheckpointBytesMax {
		return cell.Invalidf(field, "store the data elsewhere and checkpoint a reference",
			"has %d bytes, but the limit is %d", len(p.Data), CheckpointBytesMax)
	}
	return Limits{}.payload(field, "", CheckpointBytesMax, p)
}

func (l Limits) payload(field, limit string, bound int, p *engine.Payload) error {
	if len(p.Data) > bound {
		return cell.Invalidf(field,
			"store the data elsewhere and pass a reference, or have an operator raise "+limit,
			"has %d bytes, but the limit is %d (%s)", len(p.Data), bound, limit)
	}
	if p.ContentType == "" {
		return nil
	}
	return text(field+".content_type", p.ContentType, ContentTypeBytesMax)
}

func operation(field string, op cell.Operation) error {
	if op == engine.CallbackOperation {
		return cell.Invalidf(field, "use another name",
			"is %s, which is reserved for webhooks", string(op))
	}
	return cell.CheckID(field, string(op))
}

func key(field, k string) error {
	if k == "" {
		return nil
	}
	return cell.CheckKey(field, k)
}

func times(now cell.Instant, prefix string, job *Job) error {
	if job.NotBefore > now.Add(DelayMax) {
		return cell.Invalidf(prefix+"not_before", "submit it later",
			"is %v in the future, but the limit is 365 days",
			job.NotBefore.Sub(now).Round(time.Hour))
	}
	if job.Deadline != 0 && job.Deadline <= now {
		return cell.Invalidf(prefix+"deadline", "give a future time, or none",
			"passed %v ago", now.Sub(job.Deadline).Round(time.Millisecond))
	}
	if job.Deadline != 0 && job.Deadline <= job.NotBefore {
		return cell.Invalidf(prefix+"deadline", "leave time between the two for the job to run",
			"is not after not_before")
	}
	return nil
}

func retry(prefix string, r engine.Retry) error {
	return cmp.Or(
		within(prefix+"retry.attempts_max", int64(r.Attempts()), 1, AttemptsHard, ""),
		span(prefix+"retry.delay_max", r.DelayMax, 0, DelayMax),
		span(prefix+"retry.delay_min", r.DelayMin, 0, r.DelayMax),
	)
}

func labels(field string, ls []engine.Label) error {
	if len(ls) > LabelsMax {
		return cell.Invalidf(field, "use fewer", "has %d, but the limit is %d", len(ls), LabelsMax)
	}

	for _, l := range ls {
		if len(l.Name) > LabelNameBytesMax {
			return cell.Invalidf(field, "use a shorter name",
				"has a name of %d bytes, but the limit is %d", len(l.Name), LabelNameBytesMax)
		}
		if err := cell.CheckID(field, l.Name); err != nil {
			return err
		}
		if err := text(field+"."+l.Name, l.Value, LabelValueBytesMax); err != nil {
			return err
		}
	}
	return nil
}

func concurrencyKeys(field string, keys []cell.ConcurrencyKey) error {
	if len(keys) > cell.ConcurrencyKeysMax {
		return cell.Invalidf(field,
			"use fewer keys, such as one for the scarcest resource that the jobs use",
			"has %d, but the limit is %d", len(keys), cell.ConcurrencyKeysMax)
	}

	for i, k := range keys {
		at := fmt.Sprintf("%s[%d].", field, i)
		if err := cell.CheckKey(at+"key", k.Key); err != nil {
			return err
		}
		if err := within(at+"max", k.Max, 1, cell.ConcurrencyMax, ""); err != nil {
			return err
		}

		for _, other := range keys[:i] {
			if other.Key == k.Key {
				return cell.Invalidf(at+"key", "give each key once", "%q appears twice", k.Key)
			}
		}
	}
	return nil
}

func resources(field string, r *cell.Resources) error {
	if r == nil {
		return nil
	}
	return r.Check(field)
}

// text returns a *cell.FieldError unless s is UTF-8 without control characters, and of at most
// bound bytes.
func text(field, s string, bound int) error {
	switch {
	case len(s) > bound:
		return cell.Invalidf(field, "shorten it",
			"has %d bytes, but the limit is %d", len(s), bound)
	case !utf8.ValidString(s):
		return cell.Invalidf(field, "encode it as UTF-8", "is not UTF-8")
	case strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return cell.Invalidf(field, "leave it out", "has a control character")
	default:
		return nil
	}
}

func within(field string, v, lowest, highest int64, unit string) error {
	if v < lowest || v > highest {
		return cell.Invalidf(field, "use a value in that range",
			"is %d%s, outside %d to %d", v, unit, lowest, highest)
	}
	return nil
}

func span(field string, d, lowest, highest time.Duration) error {
	if d < lowest || d > highest {
		return cell.Invalidf(field, "use a value in that range, or none for the default",
			"is %v, outside %v to %v", d, lowest, highest)
	}
	return nil
}

// RetryTimeout returns a *cell.FieldError unless a job could have been submitted with the execution
// timeout that a retry asks for.
func RetryTimeout(field string, d time.Duration) error {
	if d < ExecutionMin || d > ExecutionMax {
		return cell.Invalidf(field, "use a value in that range, or none to keep the job's timeout",
			"is %v, outside %v to %v", d, ExecutionMin, ExecutionMax)
	}
	return nil
}

// Batch returns a *cell.FieldError unless a list in a request has at least one element and at most
// BatchMax.
func Batch(field string, n int) error {
	return within(field, int64(n), 1, BatchMax, " long")
}

// Page returns the page size, or the default for 0. It returns a *cell.FieldError if n is out of
// range.
func Page(field string, n int32) (int, error) {
	if n == 0 {
		return PageDefault, nil
	}
	return int(n), within(field, int64(n), 1, PageMax, "")
}

// Wait returns how long a call may wait, or def for 0. It returns a *cell.FieldError if d is out of
// range.
func Wait(field string, d, def time.Duration) (time.Duration, error) {
	if d == 0 {
		return def, nil
	}
	return d, span(field, d, 0, WaitMax)
}

// LeaseDuration returns the lease duration, or the default for 0. It returns a *cell.FieldError if
// d is out of range.
func LeaseDuration(field string, d time.Duration) (time.Duration, error) {
	if d == 0 {
		return LeaseDefault, nil
	}
	return d, span(field, d, LeaseMin, LeaseMax)
}

// Slots returns a *cell.FieldError if a worker's slots or prefetch are out of range.
func Slots(field string, n, lowest int64) error { return within(field, n, lowest, SlotsMax, "") }

// options checks the ranges of the numeric scheduling options.
func options(prefix string, s *cell.Scheduling) error {
	for _, o := range s.Options() {
		if o.Number != nil && (*o.Number < o.Min || *o.Number > o.Max) {
			return within(prefix+o.Name, int64(*o.Number), int64(o.Min), int64(o.Max), o.Unit)
		}
	}
	return nil
}
