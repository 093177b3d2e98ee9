package jobcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// jobWriter converts a job's YAML to the JSON that [cli.ParseSpec] reads. Unlike a decoder, it
// preserves key order and the digits of numbers, which are part of the payload.
type jobWriter struct {
	bytes.Buffer
	nodes int
}

// These limits are needed because YAML aliases can expand a short file without bound.
const (
	jobDepthMax = 200
	jobBytesMax = 2 * payloadBytesMax
)

var errJobTooLarge = fmt.Errorf("it has more than %d bytes or %d levels", jobBytesMax, jobDepthMax)

// jobPlace identifies the job field that a YAML node corresponds to, so that a value is read
// according to the field's type. The zero jobPlace is inside the payload, where YAML's own types
// apply.
type jobPlace struct {
	field   protoreflect.FieldDescriptor
	message protoreflect.MessageDescriptor // nil unless the node's keys are fields
}

// child returns the place of a key's value.
func (p jobPlace) child(key string) jobPlace {
	var field protoreflect.FieldDescriptor
	switch {
	case p.field != nil && p.field.IsMap():
		field = p.field.MapValue()
	case p.message != nil:
		fields := p.message.Fields()
		field = cmp.Or(fields.ByJSONName(key), fields.ByName(protoreflect.Name(key)))
	}
	if field == nil {
		return jobPlace{}
	}
	return jobPlace{field: field, message: field.Message()}
}

func (w *jobWriter) node(n *yaml.Node, place jobPlace, depth int) error {
	n = document.Resolved(n)
	if depth > jobDepthMax || w.Len() > jobBytesMax {
		return errJobTooLarge
	}
	if n.Kind == yaml.ScalarNode {
		return w.scalar(n, place.field)
	}
	if isPayloadJSON(place.field) {
		place = jobPlace{}
	}

	brackets, members := "[]", n.Content
	if n.Kind == yaml.MappingNode {
		var err error
		if members, err = w.merged(n, map[string]bool{}, depth); err != nil {
			return err
		}
		brackets = "{}"
	}

	w.WriteByte(brackets[0])
	for i := 0; i < len(members); i++ {
		if i > 0 {
			w.WriteByte(',')
		}

		below := place
		if n.Kind == yaml.MappingNode {
			w.text(members[i].Value)
			below = place.child(members[i].Value)
			w.WriteByte(':')
			i++
		}

		if err := w.node(members[i], below, depth+1); err != nil {
			return err
		}
	}
	return w.WriteByte(brackets[1])
}

// merged returns the keys and values of a mapping that are not in seen, followed by those merged in
// with "<<: *other".
func (w *jobWriter) merged(
	n *yaml.Node, seen map[string]bool, depth int,
) (members []*yaml.Node, err error) {
	w.nodes += 1 + len(n.Content)
	if depth > jobDepthMax || w.nodes > jobBytesMax {
		return nil, errJobTooLarge
	}

	var others []*yaml.Node
	own := map[string]bool{}
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := document.Resolved(pair[0]), document.Resolved(pair[1])
		switch {
		case key.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
			others = append(others, value.Content...)
		case key.Tag == "!!merge" && value.Kind == yaml.MappingNode:
			others = append(others, value)
		case own[key.Value]:
			return nil, fmt.Errorf("%.40q stands twice in line %d: leave one", key.Value, key.Line)
		case !seen[key.Value]:
			seen[key.Value], members = true, append(members, key, value)
		}
		own[key.Value] = true
	}

	for _, other := range others {
		other = document.Resolved(other)
		if other.Kind != yaml.MappingNode {
			return nil, fmt.Errorf("<< in line %d is not a mapping: use the form <<: *name", other.Line)
		}
		more, err := w.merged(other, seen, depth+1)
		if err != nil {
			return nil, err
		}
		members = append(members, more...)
	}
	return members, nil
}

func isPayloadJSON(field protoreflect.FieldDescriptor) bool {
	return field != nil && field.FullName() == "fairlead.v1.Payload.json"
}

// isDocumentText reports whether a string under payload.json is the text of a document, as in the
// API, instead of a document that consists of that string.
func isDocumentText(text string) bool {
	text = strings.TrimSpace(text)
	return strings.IndexAny(text, "{[") == 0 ||
		(strings.HasPrefix(text, `"`) && json.Valid([]byte(text)))
}

// scalar writes a scalar value of a field, or of the payload if field is nil.
func (w *jobWriter) scalar(n *yaml.Node, field protoreflect.FieldDescriptor) error {
	text, isText := n.Value, n.Tag == "!!str" || n.Tag == "!!timestamp"
	switch {
	case isPayloadJSON(field) && isText && isDocumentText(text):
		w.text(text)
	case isPayloadJSON(field):
		// ParseSpec treats a string as the document's text, but this value is the document itself,
		// so encode it twice.
		var inner jobWriter
		if err := inner.payloadScalar(n); err != nil {
			return err
		}
		w.text(inner.String())
	case field == nil:
		return w.payloadScalar(n)
	case n.Tag == "!!null" && field.ContainingMessage().IsMapEntry():
		w.text(text)
	case n.Tag == "!!null":
		w.WriteString("null")
	case field.Kind() == protoreflect.StringKind, field.Kind() == protoreflect.BytesKind:
		w.text(text)
	case cli.MessageName(field) == cli.DurationMessage:
		if d, err := cell.ParseDuration(text); err == nil {
			text = strconv.FormatFloat(d.Seconds(), 'f', -1, 64) + "s"
		}
		w.text(text)
	default:
		number, ok := cell.PlainNumber(text)
		if !ok {
			return w.payloadScalar(n)
		}
		w.WriteString(number)
	}
	return nil
}

// payloadScalar writes a value by its YAML type. A number that is valid JSON keeps its digits.
func (w *jobWriter) payloadScalar(n *yaml.Node) error {
	text := n.Value
	switch {
	case n.Tag == "!!null":
		w.WriteString("null")
	case n.Tag == "!!bool":
		w.WriteString(strings.ToLower(text))
	case n.Style == 0 && json.Valid([]byte(text)):
		w.WriteString(text)
	// A number with a leading zero is probably a postal code or an id, which must keep the zero.
	case n.Tag != "!!int" && n.Tag != "!!float",
		len(text) > 1 && text[0] == '0' && '0' <= text[1] && text[1] <= '9':
		w.text(text)
	default:
		number, ok := cell.PlainNumber(text)
		if !ok {
			return fmt.Errorf("%.40s in line %d is not a number that JSON can hold: put it in quotes",
				text, n.Line)
		}
		w.WriteString(number)
	}
	return nil
}

func (w *jobWriter) text(s string) {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	cli.Must(e.Encode(s)) // encoding a string to a buffer cannot fail
	w.Truncate(w.Len() - 1)
}
