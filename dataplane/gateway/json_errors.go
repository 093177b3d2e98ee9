package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/document"
)

// messageFault explains why protojson rejects data as a message of type d: the field, its value and
// the expected value. protojson's own errors give a line number and type names, which do not help
// with a handwritten call. It returns nil if no single field is at fault, as with a duplicate.
func messageFault(data []byte, d protoreflect.MessageDescriptor, path string) error {
	var fields map[string]json.RawMessage
	if json.Unmarshal(data, &fields) != nil {
		return nil //nolint:nilerr // protojson's own error is used
	}

	for _, name := range slices.Sorted(maps.Keys(fields)) {
		f := fieldNamed(d, name)
		if f == nil {
			return unknownField(d, path, name)
		}
		one, err := json.Marshal(map[string]json.RawMessage{name: fields[name]})
		if err != nil || protojson.Unmarshal(one, dynamicpb.NewMessage(d)) == nil {
			continue
		}
		return fieldFault(fields[name], f, document.Under(path, name))
	}
	return nil
}

// fieldFault finds the invalid part of an invalid field value.
func fieldFault(value json.RawMessage, f protoreflect.FieldDescriptor, path string) error {
	if f.Message() != nil && !f.IsMap() && !wellKnown(f.Message()) {
		switch {
		case f.IsList() && value[0] == '[':
			return listFault(value, f.Message(), path)
		case !f.IsList() && value[0] == '{':
			return messageFault(value, f.Message(), path)
		}
	}
	if half := loneSurrogate(value); half != "" {
		return &cell.FieldError{
			Field: path, Problem: "has " + half + ", half of a surrogate pair",
			Remedy: "send whole characters: truncating a string by UTF-16 units can split an emoji",
		}
	}
	return cell.Invalidf(path, "give "+describeField(f), "is %.60s", value)
}

// loneSurrogate returns the first escape in valid JSON that is an unpaired surrogate.
func loneSurrogate(text []byte) string {
	const size = len(`\ud83d`)
	unit := func(at int) rune {
		if len(text) < at+size || text[at] != '\\' || text[at+1] != 'u' {
			return 0
		}
		n, _ := strconv.ParseInt(string(text[at+2:at+size]), 16, 32) // the JSON is valid
		return rune(n)
	}
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] != '\\':
		case !utf16.IsSurrogate(unit(i)):
			i++
		case utf16.DecodeRune(unit(i), unit(i+size)) == unicode.ReplacementChar:
			return string(text[i : i+size])
		default:
			i += 2*size - 1
		}
	}
	return ""
}

func listFault(value json.RawMessage, d protoreflect.MessageDescriptor, path string) error {
	var elements []json.RawMessage
	if json.Unmarshal(value, &elements) != nil {
		return nil //nolint:nilerr // protojson's own error is used
	}

	for i, e := range elements {
		if e[0] != '{' {
			return cell.Invalidf(fmt.Sprintf("%s[%d]", path, i), "give an object", "is %.60s", e)
		}
		if err := messageFault(e, d, fmt.Sprintf("%s[%d]", path, i)); err != nil {
			return err
		}
	}
	return nil
}

// unknownField reports an unknown field and suggests the intended name or place.
func unknownField(d protoreflect.MessageDescriptor, path, name string) error {
	where := cmp.Or(path, "the request")
	if isPayload(d) {
		return cell.Invalidf(where,
			`write a document as {"json": ...}, `+
				`and bytes as {"data": "base64", "contentType": "text/csv"}`,
			"has no field %.40q", name)
	}

	var known []string
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		known = append(known, f.JSONName())
		if m := f.Message(); m != nil && !f.IsMap() && !f.IsList() && !wellKnown(m) &&
			fieldNamed(m, name) != nil {
			return cell.Invalidf(where,
				fmt.Sprintf(`write it as {%q: {%q: ...}}`, f.JSONName(), name),
				"has no field %.40q", name)
		}
	}

	remedy := "it has " + strings.Join(known, ", ")
	if near, ok := document.Nearest(name, known); ok {
		remedy = fmt.Sprintf("did you mean %q?", near)
	}
	if len(known) == 0 {
		remedy = "send {}"
	}
	return cell.Invalidf(where, remedy, "has no field %.40q", name)
}

// wellKnown reports whether messages of type d have a special JSON form.
func wellKnown(d protoreflect.MessageDescriptor) bool {
	return d.ParentFile().Package() == "google.protobuf"
}

// describeField describes the JSON that a field accepts.
func describeField(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap() && f.MapValue().Kind() == protoreflect.StringKind:
		return "an object of strings, such as {\"campaign\": \"spring\"}"
	case f.IsMap():
		return `an object of numbers, such as {"tokens": 812}`
	case f.IsList():
		return "a list of " + describeValue(f)
	default:
		return describeValue(f)
	}
}

// describeValue describes one value of a field.
func describeValue(f protoreflect.FieldDescriptor) string {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		switch {
		case isPayload(f.Message()):
			return `{"json": ...}, or {"data": "base64"}`
		case f.Message().FullName() == "google.protobuf.Duration":
			return `a duration in seconds, such as "90s"`
		case f.Message().FullName() == "google.protobuf.Timestamp":
			return `a time, such as "2027-01-31T08:00:00Z"`
		default:
			return "an object"
		}
	case protoreflect.EnumKind:
		var names []string
		for i := range f.Enum().Values().Len() {
			if v := f.Enum().Values().Get(i); v.Number() != 0 { // 0 is unspecified
				names = append(names, string(v.Name()))
			}
		}
		return strings.Join(names, " or ")
	case protoreflect.StringKind:
		return "a string"
	case protoreflect.BytesKind:
		return "a base64 string"
	case protoreflect.BoolKind:
		return "true or false"
	case protoreflect.DoubleKind, protoreflect.FloatKind:
		return "a number"
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind,
		protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return "a whole number of at most 32 bits"
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind,
		protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return "a whole number of at most 64 bits"
	default:
		return "another value"
	}
}
