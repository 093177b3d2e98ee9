package engine

import (
	"reflect"
	"slices"
	"testing"
)

// eachLeaf calls visit once per field of a Spec, with a function that sets that field.
func eachLeaf(t reflect.Type, path []int, visit func(name string, set func(*Spec))) {
	for i := range t.NumField() {
		f, path := t.Field(i), append(slices.Clip(path), i)
		if f.Type.Kind() == reflect.Struct {
			eachLeaf(f.Type, path, visit)
			continue
		}
		visit(f.Name, func(sp *Spec) {
			//nolint:exhaustive // others panic
			switch v := reflect.ValueOf(sp).Elem().FieldByIndex(path); v.Kind() {
			case reflect.Bool:
				v.SetBool(true)
			case reflect.String:
				v.SetString("x")
			case reflect.Slice:
				v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			case reflect.Pointer:
				v.Set(reflect.New(v.Type().Elem()))
			default:
				v.SetInt(7)
			}
		})
	}
}

// A field that is added to Spec and not to shapeName would give one job the setting of another.
func TestDifferentSpecsGetDifferentShapes(t *testing.T) {
	eachLeaf(reflect.TypeFor[Spec](), nil, func(name string, set func(*Spec)) {
		var plain, other Spec
		set(&other)
		var all shapes
		for _, sp := range []*Spec{&plain, &other, &plain, &other, &other} {
			if kept := all.keep(sp); !reflect.DeepEqual(kept.Whole(), *sp) {
				t.Errorf("%s: %+v is kept as %+v", name, *sp, kept.Whole())
			}
		}
	})
}

func TestShapesAreSharedAndEditedAlone(t *testing.T) {
	var all shapes
	a := all.keep(&Spec{Operation: "op", Key: "a"})
	all.keep(&Spec{Operation: "other"})
	b := all.keep(&Spec{Operation: "op", Key: "b"})
	if a.shape != b.shape {
		t.Error("equal settings are not shared")
	}
	a.edit().Priority = 5
	if b.Priority != 0 || all.keep(&Spec{Operation: "op"}).Priority != 0 {
		t.Error("an edit changed another job")
	}
}
