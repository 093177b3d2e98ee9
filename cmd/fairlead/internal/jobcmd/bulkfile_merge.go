package jobcmd

import (
	"cmp"
	"encoding/json"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// mergeLine returns a line's job, own, with the template's values for the fields that the line
// omits.
func mergeLine(template, own *pb.JobSpec, text []byte) *pb.JobSpec {
	spec := proto.CloneOf(template)
	if own.GetNotBefore() != nil || own.GetDelay() != nil { // the two are mutually exclusive
		spec.NotBefore, spec.Delay = nil, nil
	}
	if own.GetDeadline() != nil || own.GetDeadlineAfter() != nil {
		spec.Deadline, spec.DeadlineAfter = nil, nil
	}
	if len(own.GetConcurrencyKeys()) > 0 { // merging would append them
		spec.ConcurrencyKeys = nil
	}

	written := &writtenFields{text: text}
	written.clearReplaced(spec, own)
	proto.Merge(spec, own)
	cli.NormalizeAttempts(spec)

	// Merging combines one duration's seconds with the other's fraction.
	spec.ExecutionTimeout = cmp.Or(own.GetExecutionTimeout(), spec.GetExecutionTimeout())
	spec.Retention = cmp.Or(own.GetRetention(), spec.GetRetention())
	spec.DelayMax = cmp.Or(own.GetDelayMax(), spec.GetDelayMax())
	return spec
}

// writtenFields tells a line's 0 or false from an omitted field, which a parsed job cannot. It
// parses the line again only if it is asked.
type writtenFields struct {
	text   []byte
	fields map[string]json.RawMessage
}

// has reports whether the line has a value under one of a field's names.
func (w *writtenFields) has(names ...string) bool {
	for _, name := range names {
		if raw := w.value(name); raw != nil && string(raw) != "null" {
			return true
		}
	}
	return false
}

func (w *writtenFields) value(name string) json.RawMessage {
	if w.fields == nil {
		w.fields, _ = cli.ParseObject(w.text) // anything but an object has no fields
	}
	return w.fields[name]
}

func (w *writtenFields) under(name string) *writtenFields {
	return &writtenFields{text: w.value(name)}
}

// clearReplaced removes the numbers and switches from spec that the line sets, because merging
// skips a 0 or false.
func (w *writtenFields) clearReplaced(spec, own *pb.JobSpec) {
	message := spec.ProtoReflect()
	for field := range message.Range {
		kind := field.Kind()
		plain := kind == protoreflect.BoolKind || kind == protoreflect.Int32Kind ||
			kind == protoreflect.Int64Kind
		if plain && w.has(field.JSONName(), field.TextName()) {
			message.Clear(field)
		}
	}

	if spec.GetRetry().GetAtMostOnce() && own.GetRetry() != nil &&
		w.under("retry").has("atMostOnce", "at_most_once") {
		spec.Retry = nil
	}
	if spec.GetAfter().GetRunOnFailure() && own.GetAfter() != nil &&
		w.under("after").has("runOnFailure", "run_on_failure") {
		spec.After.RunOnFailure = false
	}
}
