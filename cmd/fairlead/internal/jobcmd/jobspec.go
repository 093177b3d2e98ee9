package jobcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// payloadBytesMax is the API's hard limit on a payload, so a larger one is not worth sending. A
// server's limit may be lower.
const payloadBytesMax = 1 << 20

// fieldNames holds the names that errors use for a job's fields: flags on the command line, or keys
// in a bulk file.
type fieldNames struct{ operation, key, cost, payload, label, concurrencyKey, resource string }

var (
	flagFields = fieldNames{
		operation: "OPERATION", key: "--idempotency-key", cost: "--cost", payload: "--payload",
		label:          "--label",
		concurrencyKey: "--concurrency-key", resource: "--resource",
	}
	lineFields = fieldNames{
		operation: "operation", key: "idempotencyKey", cost: "cost", payload: "payload", label: "labels",
		concurrencyKey: "concurrencyKeys", resource: "resources",
	}
)

// checkSpec returns all errors that can be found without a server.
func checkSpec(spec *pb.JobSpec, f fieldNames) error {
	errs := []error{
		cell.CheckID(f.operation, spec.GetOperation()), cell.CheckCost(f.cost, spec.GetCost()),
		checkPayload(spec.GetPayload(), f),
		cli.CheckOptional(f.key, spec.GetIdempotencyKey(), cell.CheckKey),
	}
	for name, value := range spec.GetLabels() {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			errs = append(errs, cell.Invalidf(f.label, "use UTF-8", "%.40q is not UTF-8", name))
		}
	}
	_, err := cell.ParseResources(f.resource, spec.GetResources())
	return errors.Join(append(errs, err, checkConcurrency(spec.GetConcurrencyKeys(), f))...)
}

func checkConcurrency(keys []*pb.ConcurrencyKey, f fieldNames) error {
	field, seen := f.concurrencyKey, map[string]bool{}
	errs := []error{cli.InvalidIf(len(keys) > cell.ConcurrencyKeysMax, field, "remove some of them",
		"is given %d times, but the limit is %d", len(keys), cell.ConcurrencyKeysMax)}
	for _, k := range keys {
		key, n := k.GetKey(), k.GetMax()
		errs = append(errs, cell.CheckKey(field, key),
			cli.InvalidIf(n < 1 || n > cell.ConcurrencyMax, field,
				"specify how many jobs may run at once",
				"%.40q allows %d jobs, outside 1 to %d", key, n, cell.ConcurrencyMax),
			cli.InvalidIf(seen[key], field, "specify each key once", "%.40q is repeated", key))
		seen[key] = true
	}
	return errors.Join(errs...)
}

func checkPayload(p *pb.Payload, f fieldNames) error {
	if n := len(p.GetJson()) + len(p.GetData()); n > payloadBytesMax {
		return cell.Invalidf(f.payload, "store the data elsewhere and submit a reference to it",
			"is %d bytes long, but the limit is %d", n, payloadBytesMax)
	}
	if !utf8.ValidString(p.GetContentType()) {
		return cell.Invalidf("--content-type", "use a media type such as text/csv", "is not UTF-8")
	}
	if _, isJSON := p.GetBody().(*pb.Payload_Json); isJSON {
		return checkJSON(p.GetJson(), f.payload)
	}
	return nil
}

// checkJSON returns a [*cell.FieldError] with the position of the error if s is not one JSON
// document in UTF-8.
func checkJSON(s, field string) error {
	const remedy = "pass one JSON document, or pass bytes with --data-file"
	if !utf8.ValidString(s) {
		return &cell.FieldError{Field: field, Problem: "is not UTF-8", Remedy: remedy}
	}
	if json.Valid([]byte(s)) {
		return nil
	}

	problem := "is not JSON"
	var into json.RawMessage
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(s), &into)); ok {
		problem = fmt.Sprintf("is not JSON: %v at byte %d", syntax, syntax.Offset)
	}
	if s == "" {
		problem = "is empty"
	}
	return &cell.FieldError{Field: field, Problem: problem, Remedy: remedy}
}
