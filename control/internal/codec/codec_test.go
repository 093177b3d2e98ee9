package codec

import (
	"encoding/hex"
	"errors"
	"reflect"
	"testing"
)

type sample struct {
	small    uint8
	optional *int64
	names    []string
	nested   bool
	slots    [2]int64
}

func (s *sample) fields(w *Wire) {
	Number(w, 1, &s.small)
	Optional(w, 2, &s.optional, Number)
	List(w, 3, &s.names, Text)
	w.Part(4, func() { Flag(w, 1, &s.nested) })
	Sparse(w, 5, s.slots[:], 1, Number)
}

func read(t *testing.T, digits string) (s sample, err error) {
	t.Helper()
	data, err := hex.DecodeString(digits)
	if err != nil {
		t.Fatal(err)
	}
	err = Read(data, s.fields)
	return s, err
}

func TestBytes(t *testing.T) {
	for digits, want := range map[string]sample{
		"":             {},
		"08ff01":       {small: 255},
		"1000":         {optional: new(int64)},
		"1a001a0161":   {names: []string{"", "a"}},
		"22020801":     {nested: true},
		"2a0408021007": {slots: [2]int64{0, 7}},
	} {
		if got := hex.EncodeToString(Append(nil, want.fields)); got != digits {
			t.Errorf("%+v is written as %s, want %s", want, got, digits)
		}
		if got, err := read(t, digits); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is read as %+v, %v; want %+v", digits, got, err, want)
		}
	}
}

// Each input ends with field 1, which has to be read although it is out of order.
func TestReadRejects(t *testing.T) {
	for name, c := range map[string]struct {
		digits string
		field  int
	}{
		"later number":        {"3001", 6},
		"too large":           {"088002", 1},
		"text for a number":   {"1200", 2},
		"number in a list":    {"1a001801", 3},
		"flag of 2":           {"22020802", 4},
		"truncated part":      {"220108", 4},
		"position too high":   {"2a0408031007", 5},
		"position too low":    {"2a021007", 5},
		"same position twice": {"2a04080210072a0408021007", 5},
	} {
		got, err := read(t, c.digits+"0809")
		if !reflect.DeepEqual(err, &UnknownError{c.field}) || got.small != 9 {
			t.Errorf("%s: %+v, %v; want field %d rejected", name, got, err, c.field)
		}
	}
	_, err := read(t, "300108")
	if _, unknown := errors.AsType[*UnknownError](err); err == nil || unknown {
		t.Errorf("truncated bytes: %v", err)
	}
}
