package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// ParseSpec parses a job in the API's JSON form, with three extensions: payload.json may be the
// document itself, whose text is preserved; a class, a rank or a unique policy may use its short
// name; and times and durations may use the command line's syntax.
func ParseSpec(line []byte) (*pb.JobSpec, error) {
	if !utf8.Valid(line) {
		return nil, errors.New("the text is not valid UTF-8")
	}

	fields, err := ParseObject(line)
	if err != nil {
		return nil, err
	}

	payload, err := takePayload(fields)
	if err != nil {
		return nil, err
	}

	if raw, ok := fields["class"]; ok {
		var name string
		if json.Unmarshal(raw, &name) == nil && !strings.HasPrefix(name, "CLASS_") {
			c, err := cell.ParseClass("class", name)
			if err != nil {
				return nil, err
			}
			fields["class"] = json.RawMessage(fmt.Sprintf("%d", c))
		}
	}

	if rank := RankOf(strings.Trim(string(fields["rank"]), `"`)); rank != 0 {
		fields["rank"] = fmt.Appendf(nil, "%d", rank)
	}

	for _, name := range []string{"uniquePolicy", "unique_policy"} {
		if policy := UniquePolicyOf(strings.Trim(string(fields[name]), `"`)); policy != 0 {
			fields[name] = fmt.Appendf(nil, "%d", policy)
		}
	}

	normalizeTimes(fields)
	rest, err := json.Marshal(fields)
	if err != nil {
		return nil, fmt.Errorf("not a valid job: %w", err)
	}

	spec := &pb.JobSpec{}
	if err := protojson.Unmarshal(rest, spec); err != nil {
		return nil, specError(fields, err)
	}

	spec.Payload = payload
	NormalizeAttempts(spec)
	return spec, nil
}

// NormalizeAttempts sets the attempts of a job that runs at most once; see [cell.AttemptsToSend].
func NormalizeAttempts(spec *pb.JobSpec) {
	if r := spec.GetRetry(); r != nil {
		r.AttemptsMax = cell.AttemptsToSend(r.GetAttemptsMax(), r.GetAtMostOnce())
	}
}

// UniquePolicyNames lists the policies of unique keys, in the order of their numbers.
func UniquePolicyNames() []string { return []string{"keep", "replace"} }

// UniquePolicyOf returns the policy with the given name, or 0 for an unknown name.
func UniquePolicyOf(name string) pb.UniquePolicy {
	return pb.UniquePolicy(slices.Index(UniquePolicyNames(), name) + 1)
}

// ParseObject splits a JSON object into its fields.
func ParseObject(text []byte) (map[string]json.RawMessage, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("not valid JSON: %w at byte %d", err, syntax.Offset)
		}
		return nil, errors.New("not a JSON object")
	}
	if fields == nil {
		return nil, errors.New("not a JSON object")
	}
	return fields, nil
}

// normalizeTimes rewrites times and durations in the API's form, such as 10m to 600s.
func normalizeTimes(fields map[string]json.RawMessage) {
	for name, raw := range fields { // order-free: the fields are independent
		var text string
		field := specField(name)
		if field == nil || field.Message() == nil || json.Unmarshal(raw, &text) != nil {
			continue
		}

		switch MessageName(field) {
		case DurationMessage:
			if d, err := cell.ParseDuration(text); err == nil {
				seconds := strconv.FormatFloat(d.Seconds(), 'f', -1, 64)
				fields[name] = strconv.AppendQuote(nil, seconds+"s")
			}
		case timeMessage:
			if t, ok := ParseTimestamp(text); ok {
				fields[name] = strconv.AppendQuote(nil, t.Format(time.RFC3339Nano))
			}
		}
	}
}

// specField looks up a job field by its JSON or protobuf name. It returns nil for an unknown name.
func specField(name string) protoreflect.FieldDescriptor {
	fields := (&pb.JobSpec{}).ProtoReflect().Descriptor().Fields()
	if d := fields.ByJSONName(name); d != nil {
		return d
	}
	return fields.ByName(protoreflect.Name(name))
}

// The full names of the well-known message types in a job.
const (
	DurationMessage = protoreflect.FullName("google.protobuf.Duration")
	timeMessage     = protoreflect.FullName("google.protobuf.Timestamp")
)

// MessageName returns the type name of a message field, or "" for any other field.
func MessageName(d protoreflect.FieldDescriptor) protoreflect.FullName {
	if d.Message() == nil {
		return ""
	}
	return d.Message().FullName()
}

// specError improves an error from protojson. It names the offending field and suggests either the
// closest valid name or the expected value.
func specError(fields map[string]json.RawMessage, err error) error {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		d := specField(name)
		if d == nil {
			return fmt.Errorf("unknown field %.40q: %s", name, unknownFieldHint(name))
		}
		one, marshalErr := json.Marshal(map[string]json.RawMessage{name: fields[name]})
		if marshalErr == nil && protojson.Unmarshal(one, &pb.JobSpec{}) != nil {
			return cell.Invalidf(name, "specify "+expectedValue(d), "is %.60s", fields[name])
		}
	}
	return fmt.Errorf("not a valid job: %s",
		strings.TrimSpace(strings.TrimPrefix(strings.ReplaceAll(err.Error(), "\u00a0", " "), "proto:")))
}

// unknownFieldHint suggests a fix for an unknown job field. Usually the line contains only the
// payload.
func unknownFieldHint(name string) string {
	if name == "tenant" || name == "tenantId" || name == "tenant_id" {
		return "a job does not name its tenant, which you select with --tenant or in an outbox " +
			"row's tenant column"
	}

	switch name { // flag names that differ from the field's name
	case "timeout":
		return `did you mean "execution_timeout"?`
	case "max_attempts", "maxAttempts", "max-attempts":
		return `use the form {"retry": {"attempts_max": 3}}`
	case "at_most_once", "atMostOnce", "at-most-once":
		return `use the form {"retry": {"at_most_once": true}}`
	}

	var known []string
	fields := (&pb.JobSpec{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		known = append(known, fields.Get(i).JSONName(), string(fields.Get(i).Name()))
	}

	if near, ok := document.Nearest(name, known); ok {
		return fmt.Sprintf("did you mean %q?", near)
	}
	return `put the worker's input in {"payload": {"json": ...}}`
}

// expectedValue describes the values that a field accepts.
func expectedValue(d protoreflect.FieldDescriptor) string {
	switch {
	case d.IsMap() && d.MapValue().Kind() == protoreflect.StringKind:
		return `an object of strings, such as {"campaign": "spring"}`
	case d.IsMap():
		return `an object of numbers, such as {"tokens": 812}`
	case d.IsList():
		return `a list, such as [{"key": "account-17", "max": 1}]`
	case MessageName(d) == DurationMessage:
		return `a duration, such as "90s" or "10m"`
	case MessageName(d) == timeMessage:
		return `a time, such as "2027-01-31T08:00:00Z", that ends in Z or a UTC offset`
	case d.Message() != nil:
		return `an object, such as {"attemptsMax": 3}`
	case d.Kind() == protoreflect.StringKind:
		return "a string"
	case d.Kind() == protoreflect.BoolKind:
		return "true or false"
	case d.Name() == "unique_policy":
		return "keep or replace"
	case d.Kind() == protoreflect.EnumKind:
		return "interactive or batch"
	default:
		return "a whole number"
	}
}

// takePayload removes the payload from fields and returns it.
func takePayload(fields map[string]json.RawMessage) (*pb.Payload, error) {
	raw, ok := fields["payload"]
	delete(fields, "payload")
	if !ok || string(raw) == "null" {
		return nil, nil // a job without a payload
	}

	parts, err := ParseObject(raw)
	if err != nil {
		return nil, errors.New(`payload is not an object: use the form {"json": ...} or {"data": ` +
			`"base64"}`)
	}

	document, isJSON := parts["json"]
	delete(parts, "json")
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		if name != "data" && name != "contentType" && name != "content_type" {
			return nil, fmt.Errorf(`payload has an unknown field %.40q: use {"json": ...} for a `+
				`document, or {"data": "base64", "contentType": "text/csv"} for bytes`, name)
		}
	}

	rest, err := json.Marshal(parts)
	if err != nil {
		return nil, fmt.Errorf("payload: %w", err)
	}

	p := &pb.Payload{}
	if err := protojson.Unmarshal(rest, p); err != nil {
		return nil, errors.New("payload.data is not base64, or payload.contentType is not a string")
	}
	if !isJSON {
		return p, nil
	}
	if p.GetBody() != nil {
		return nil, errors.New("payload has both json and data: use only one of them")
	}

	text := string(bytes.TrimSpace(document))
	if strings.HasPrefix(text, `"`) {
		var inner string
		if err := json.Unmarshal(document, &inner); err != nil {
			return nil, fmt.Errorf("payload.json: %w", err)
		}
		text = inner
	}

	p.Body = &pb.Payload_Json{Json: text}
	return p, nil
}

// RankNames lists the shedding priorities in the order of their numbers.
func RankNames() []string { return []string{"critical", "interactive", "batch", "test"} }

// RankOf returns the shedding priority with the given name, or 0 for an unknown name.
func RankOf(name string) pb.Rank {
	return pb.Rank(slices.Index(RankNames(), name) + 1)
}

// CheckZeros rejects the zeros that the API would replace with a default, in a job that [ParseSpec]
// has returned for the line. A user who sets a limit to zero does not mean the default.
func CheckZeros(spec *pb.JobSpec, line []byte) error {
	// Only the text tells 0 attempts from an omitted field. Most lines need no second parse.
	if spec.GetRetry() == nil && len(zeroDurations(spec)) == 0 {
		return nil
	}

	var errs []error
	check := func(prefix string, fields map[string]json.RawMessage, names ...string) {
		for _, name := range names {
			zero := isZero(strings.Trim(string(fields[name]), `"`))
			errs = append(errs,
				InvalidIf(zero, prefix+name, "give a value above 0, or leave it out", "is 0"))
		}
	}

	job, _ := ParseObject(line)
	check("", job, "execution_timeout", "executionTimeout", "retention", "deadline_after",
		"deadlineAfter", "delay_max", "delayMax")

	retry, _ := ParseObject(job["retry"]) // it may be absent
	check("retry.", retry, "attempts_max", "attemptsMax", "delay_min", "delayMin", "delay_max",
		"delayMax")
	return errors.Join(errs...)
}

func isZero(text string) bool {
	d, badDuration := cell.ParseDuration(text)
	n, badNumber := strconv.ParseFloat(text, 64)
	return (badDuration == nil && d == 0) || (badNumber == nil && n == 0)
}

// ClearZeros removes the zeros that [CheckZeros] rejects from a job that the API has accepted. The
// job keeps its meaning.
func ClearZeros(job *pb.JobSpec) {
	for _, d := range zeroDurations(job) {
		*d = nil
	}
}

// zeroDurations returns the job's durations that have a default and are set to zero.
func zeroDurations(job *pb.JobSpec) []**durationpb.Duration {
	durations := []**durationpb.Duration{
		&job.ExecutionTimeout, &job.Retention, &job.DeadlineAfter, &job.DelayMax,
	}
	if r := job.GetRetry(); r != nil {
		durations = append(durations, &r.DelayMin, &r.DelayMax)
	}

	return slices.DeleteFunc(durations, func(d **durationpb.Duration) bool {
		return *d == nil || (*d).AsDuration() != 0
	})
}
