package dispatchwire

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

// fill gives every field a value of its own, so that a forgotten or swapped one shows.
func fill(v reflect.Value, next *int) {
	*next++
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[cell.Class]():
		v.Set(reflect.ValueOf(cell.ClassBatch))
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, next)
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), next)
	case kind == reflect.Slice || kind == reflect.Array:
		if kind == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		}
		for i := range v.Len() {
			fill(v.Index(i), next)
		}
	case kind == reflect.String:
		v.SetString(fmt.Sprint(*next))
	case kind == reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(*next).Convert(v.Type()))
	}
}

func checkRoundTrip[T any](t *testing.T, trip func(T) T) {
	t.Helper()
	var want T
	fill(reflect.ValueOf(&want).Elem(), new(int))
	if got := trip(want); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEveryFieldSurvives(t *testing.T) {
	checkRoundTrip(t, func(s *sharing.Status) *sharing.Status { return ParseStatus(Status(s)) })
	checkRoundTrip(t, func(r sharing.Roster) sharing.Roster { return ParseRoster(Roster(r)) })
	checkRoundTrip(t, func(x sharing.Turn) sharing.Turn { return ParseTurn(Turn(x, nil)) })
}
