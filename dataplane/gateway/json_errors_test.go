package gateway

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cell/lib/text/document"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The error for a common mistake in handwritten JSON shows the expected form.
func TestFaults(t *testing.T) {
	submit, batch := &fairleadv1.SubmitRequest{}, &fairleadv1.SubmitBatchRequest{}
	for name, tt := range map[string]struct {
		into       proto.Message
		body, want string
	}{
		"bare payload": {
			submit, `{"job": {"payload": {"order": 42}}}`,
			`job.payload has no field "order": write a document as {"json": ...}`,
		},
		"text payload": {
			submit, `{"job": {"payload": "hello"}}`,
			`job.payload is "hello": give {"json": ...}, or {"data": "base64"}`,
		},
		"no base64": {
			submit, `{"job": {"payload": {"data": "hällo"}}}`,
			`job.payload.data is "hällo": give a base64 string`,
		},
		"without job": {
			submit, `{"operation": "x"}`,
			`the request has no field "operation": write it as {"job": {"operation": ...}}`,
		},
		"misspelt": {
			submit, `{"job": {"opration": "x"}}`,
			`job has no field "opration": did you mean "operation"?`,
		},
		"made up": {
			submit, `{"job": {"tenant": "x"}}`,
			`job has no field "tenant": it has operation, class, payload`,
		},
		"duration": {
			submit, `{"job": {"delay": "10m"}}`,
			`job.delay is "10m": give a duration in seconds, such as "90s"`,
		},
		"time": {
			submit, `{"job": {"notBefore": 1798189200}}`,
			`job.notBefore is 1798189200: give a time, such as "`,
		},
		"enumeration": {
			submit, `{"job": {"class": "batch"}}`,
			`job.class is "batch": give CLASS_INTERACTIVE or CLASS_BATCH`,
		},
		"label": {
			submit, `{"job": {"labels": {"n": 1}}}`,
			`job.labels is {"n": 1}: give an object of strings`,
		},
		"number": {
			submit, `{"job": {"priority": "high"}}`, `job.priority is "high": give a whole number`,
		},
		"deep": {
			submit, `{"job": {"retry": {"attempts": 3}}}`,
			`job.retry has no field "attempts": did you mean "attemptsMax"?`,
		},
		"in a list": {
			batch, `{"jobs": [{}, {"delay": 5}]}`, `jobs[1].delay is 5: give a duration`,
		},
		"no list": {batch, `{"jobs": {}}`, `jobs is {}: give a list of an object`},
		"filter": {
			&fairleadv1.CancelJobsRequest{}, `{"operation": "x"}`,
			`write it as {"filter": {"operation": ...}}`,
		},
		"states": {
			&fairleadv1.ListJobsRequest{}, `{"states": ["failed"]}`,
			`states is ["failed"]: give a list of JOB_STATE_DELAYED or `,
		},
		"no JSON": {
			submit, `{"job": {},}`, `the body is not JSON: syntax error (line 1:11)`,
		},
		"not one field":  {submit, `{"job": {}, "job": {}}`, `duplicate field "job"`},
		"no object":      {submit, `[]`, `unexpected token [`},
		"two of a union": {submit, `{"job": {"payload": {"json": "1", "data": "MQ=="}}}`, `oneof`},
	} {
		t.Run(name, func(t *testing.T) {
			err := jsonCodec{name: "json"}.Unmarshal([]byte(tt.body), tt.into)
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %s", err, tt.want)
			}
		})
	}
}

// For every field of every request, an invalid value gives an error with the field's path, and a
// valid one gives none.
func TestInvalidValueNamesItsField(t *testing.T) {
	var check func(d protoreflect.MessageDescriptor, path string, wrap func(string) string, depth int)
	root := (&fairleadv1.SubmitBatchRequest{}).ProtoReflect().Descriptor()
	check = func(
		d protoreflect.MessageDescriptor, path string, wrap func(string) string, depth int,
	) {
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			at := document.Under(path, f.JSONName())
			within := func(value string) string {
				return wrap(`{"` + f.JSONName() + `": ` + value + `}`)
			}
			const bad = `[[{}]]` // invalid for every field except a payload's json
			if f.Name() != "json" {
				err := messageFault([]byte(within(bad)), root, "")
				if err == nil || !strings.HasPrefix(err.Error(), at) {
					t.Errorf("%s: %v", at, err)
				}
			}
			if err := messageFault([]byte(within("null")), root, ""); err != nil {
				t.Errorf("%s, which is null: %v", at, err)
			}
			if m := f.Message(); m != nil && !f.IsMap() && !wellKnown(m) && depth < 3 {
				if f.IsList() {
					check(m, at+"[0]",
						func(s string) string { return within("[" + s + "]") }, depth+1)
				} else {
					check(m, at, within, depth+1)
				}
			}
		}
	}
	check(root, "", func(s string) string { return s }, 0)
}
