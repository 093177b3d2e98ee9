package client

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
)

type (
	namedString   string
	textValue     struct{ text string }
	textByPointer struct{ Field string }
	hiddenStruct  struct{ Field string }
	callCounter   struct{ calls int }
)

func (v textValue) MarshalText() ([]byte, error)      { return []byte(v.text), nil }
func (v *textByPointer) MarshalText() ([]byte, error) { return []byte("=" + v.Field), nil }

func (c *callCounter) MarshalJSON() ([]byte, error) {
	c.calls++
	return []byte(strconv.Itoa(c.calls)), nil
}

// An idempotency key covers the payload's bytes, so they must equal those of Go 1.26. In the
// expected text, ! is the escape of the replacement character, and ? is the character itself.
func TestInvalidUTF8KeepsItsEncoding(t *testing.T) {
	for name, c := range map[string]struct {
		value any
		want  string
	}{
		"a string":          {"<\xff\xe2\x82\n", `"\u003c!!!\n"`},
		"valid text":        {"\ufffd", `"?"`},
		"both kinds":        {[]any{"\ufffd", "\xff", "\ufffd\xff", 1, nil}, `["?","!","?!",1,null]`},
		"a named type":      {new(namedString("\xff")), `"!"`},
		"raw JSON":          {[]any{json.RawMessage("\"\ufffd\""), "\xff"}, `["?","!"]`},
		"text":              {[]any{textValue{"\xff"}, (*textValue)(nil)}, `["!",null]`},
		"text of a pointer": {[]textByPointer{{"\xff"}}, `["=!"]`},
		"no pointer": {
			map[string]textByPointer{"\xff": {"\xff"}}, `{"!":{"Field":"!"}}`,
		},
		"keys": {
			map[string]any{"\x80": "\xff", "\x81": 2, "é": nil, "\ufffd": 4, "\xff": 5},
			`{"!":"!","!":2,"é":null,"?":4,"!":5}`,
		},
		"keys of text": {map[textValue]int{{"\x80"}: 1, {"é"}: 2}, `{"!":1,"é":2}`},
		"fields": {
			struct {
				Omitted string `json:"-"`
				Valid   string
				Quoted  string `json:",string"`
			}{"\xff", "\ufffd", "\xff"},
			`{"Valid":"?","Quoted":"\"\!\""}`,
		},
		"an embedded struct": {struct{ hiddenStruct }{hiddenStruct{"\xff"}}, `{"Field":"!"}`},
		"an unexported field": {
			struct {
				hiddenStruct `json:"a"`
			}{hiddenStruct{"\ufffd"}},
			`{"a":{"Field":"?"}}`,
		},
		"a marshaler with state": {[]any{&callCounter{}, "\ufffd"}, `[1,"?"]`},
	} {
		t.Run(name, func(t *testing.T) {
			want := strings.NewReplacer("!", `\ufffd`, "?", "\ufffd").Replace(c.want)
			if p := JSON(c.value); p.Err() != nil || string(p.Body()) != want {
				t.Errorf("got %s, want %s: %v", p.Body(), want, p.Err())
			}
		})
	}
}
