package sched

import (
	"reflect"
	"testing"
)

func TestPartsReachOnlyEarlierParts(t *testing.T) {
	scheduler := reflect.TypeFor[Scheduler]()
	place := map[reflect.Type]int{reflect.PointerTo(scheduler): scheduler.NumField()}
	for f := range scheduler.Fields() {
		if f.Type.Kind() == reflect.Pointer {
			place[f.Type] = f.Index[0]
		}
	}

	for part, own := range place {
		for f := range part.Elem().Fields() {
			if other, ok := place[f.Type]; ok && other >= own {
				t.Errorf("%v reaches %v, which is built after it", part, f.Type)
			}
		}
	}
}
