package cli

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
)

// An unknown field usually belongs in the payload, so no unrelated field is suggested.
func TestUnknownFieldsOfALine(t *testing.T) {
	for line, want := range map[string]string{
		`{"to": "a@b", "subject": "x"}`:                             `put the worker's input in {"payload": {"json": ...}}`,
		`{"timeout": "5m"}`:                                         `"execution_timeout"`,
		`{"max_attempts": 3}`:                                       `"attempts_max"`,
		`{"customer_id": 17}`:                                       `{"payload": {"json": ...}}`,
		`{"tenant": "acme", "payload": {}}`:                         "select with --tenant",
		`{"operation": "x", "idempotency_key": "k", "dealy": "1s"}`: `did you mean "delay"?`,
	} {
		if _, err := ParseSpec([]byte(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

// A line of a bulk file, or an outbox row's options, is either rejected or can be sent.
func FuzzJobLine(f *testing.F) {
	f.Add([]byte(`{"operation":"a","class":"batch","rank":"test",` +
		`"delay":"1m","payload":{"json":[1]}}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, line []byte) {
		if spec, err := ParseSpec(line); err == nil {
			if _, err := proto.Marshal(spec); err != nil {
				t.Error(err)
			}
		}
	})
}
