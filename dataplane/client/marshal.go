//go:build goexperiment.jsonv2

package client

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"
)

const replacement = string(utf8.RuneError)

// marshal is like [json.Marshal], but writes each byte of invalid UTF-8 as \ufffd, as Go 1.26 did.
// Later versions write the character itself. An idempotency key covers the payload's bytes, so a
// rebuilt program would get a conflict when it repeats a submission.
func marshal(v any) (text []byte, err error) {
	text, err = json.Marshal(v)
	if err != nil || !bytes.Contains(text, []byte(replacement)) {
		return text, err
	}

	// The library panics instead of visiting an embedded struct that is unexported and has a JSON
	// name. The first encoding is an equivalent document.
	defer func() { _ = recover() }()

	// A valid replacement character was never escaped, and only the value tells the two apart.
	var found invalidStrings
	again, _ := jsonv2.Marshal(v, json.DefaultOptionsV1(),
		jsonv2.WithMarshalers(jsonv2.MarshalToFunc(found.visit)))
	if len(found) > 0 && len(again) == len(text) { // a marshaler with state may differ or fail
		text = found.escape(again)
	}
	return text, nil
}

// invalidStrings lists the strings of a document that are not UTF-8, in order.
type invalidStrings []invalidString

type invalidString struct {
	offset int // in the document, before any comma or colon
	text   string
}

func (s *invalidStrings) add(enc *jsontext.Encoder, text string) {
	if !utf8.ValidString(text) {
		*s = append(*s, invalidString{int(enc.OutputOffset()), text})
	}
}

// visit receives a pointer to each value before it is encoded. It leaves the encoding to the
// library, except for maps with invalid keys.
func (s *invalidStrings) visit(enc *jsontext.Encoder, pointer any) error {
	v := reflect.ValueOf(pointer).Elem()
	if v.Kind() == reflect.String {
		s.add(enc, v.String())
	}

	switch m := pointer.(type) {
	case json.Marshaler, jsonv2.MarshalerTo:
	case encoding.TextMarshaler:
		s.add(enc, textOfMarshaler(m))
	default:
		if v.Kind() == reflect.Map {
			return s.visitMap(enc, v)
		}
	}
	return errors.ErrUnsupported
}

// visitMap writes a map with invalid keys in the order of their bytes. The library would sort them
// after it has replaced the invalid ones.
func (s *invalidStrings) visitMap(enc *jsontext.Encoder, v reflect.Value) error {
	type member struct {
		name  string
		value reflect.Value
	}
	var members []member
	for key, value := range v.Seq2() {
		if key.Kind() == reflect.String {
			members = append(members, member{key.String(), value})
		} else if m, ok := reflect.TypeAssert[encoding.TextMarshaler](key); ok {
			members = append(members, member{textOfMarshaler(m), value})
		}
	}
	if !slices.ContainsFunc(members, func(m member) bool { return !utf8.ValidString(m.name) }) {
		return errors.ErrUnsupported
	}

	slices.SortFunc(members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	err := enc.WriteToken(jsontext.BeginObject)
	for _, m := range members {
		s.add(enc, m.name)
		err = errors.Join(err, enc.WriteToken(jsontext.String(m.name)),
			jsonv2.MarshalEncode(enc, m.value.Interface()))
	}
	return errors.Join(err, enc.WriteToken(jsontext.EndObject))
}

func textOfMarshaler(m encoding.TextMarshaler) string {
	if v := reflect.ValueOf(m); v.Kind() == reflect.Pointer && v.IsNil() {
		return ""
	}
	text, _ := m.MarshalText() // the encoder reports the error, if it uses the method
	return string(text)
}

// escape rewrites the strings in a document. It skips those that the encoder did not write.
func (s invalidStrings) escape(document []byte) []byte {
	var out []byte
	done := 0
	for _, found := range s {
		if found.offset < done || found.offset > len(document) {
			continue
		}

		rest := bytes.TrimLeft(document[found.offset:], ",:")
		written, escaped := quote(found.text), quoteEscaped(found.text)
		if !bytes.HasPrefix(rest, written) { // the field option "string" quotes twice
			written, escaped = quote(string(written)), quote(string(escaped))
		}
		if bytes.HasPrefix(rest, written) {
			start := len(document) - len(rest)
			out = append(append(out, document[done:start]...), escaped...)
			done = start + len(written)
		}
	}
	return append(out, document[done:]...)
}

func quote(s string) []byte {
	text, _ := json.Marshal(s) // a string cannot fail
	return text
}

// quoteEscaped is like quote, but escapes the invalid bytes.
func quoteEscaped(s string) []byte {
	out, rest := []byte(nil), quote(s)
	for i, r := range s {
		if r != utf8.RuneError {
			continue
		}

		before, after, _ := bytes.Cut(rest, []byte(replacement))
		out, rest = append(out, before...), after
		if strings.HasPrefix(s[i:], replacement) {
			out = append(out, replacement...)
		} else {
			out = append(out, `\ufffd`...)
		}
	}
	return append(out, rest...)
}
