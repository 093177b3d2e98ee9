package sched

import (
	"reflect"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestGrantsReturnEveryField sets each field of an Item in turn, and expects it back in the grant.
func TestGrantsReturnEveryField(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Item]()) {
		it := Item{ID: id(1), Lane: laneOf("a"), Operation: "op"}
		switch v := reflect.ValueOf(&it).Elem().FieldByIndex(field.Index); {
		case field.Anonymous || !v.IsZero():
		case v.CanInt():
			v.SetInt(7)
		case v.CanUint():
			v.SetUint(7)
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		case v.Kind() == reflect.String:
			v.SetString("x")
		case v.Kind() == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		default:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		s, err := New(DefaultConfig(), 1)
		if err == nil {
			err = s.SetTenant(tenancy.TenantPolicy{Tenant: "a", Weight: cell.WeightDefault})
		}
		if err == nil {
			_, err = s.Add(it)
		}
		g, _ := s.NextPrivate(1, "a", []cell.Operation{"op"}, [2]bool{true, true})
		if err != nil || !reflect.DeepEqual(g.Item, it) {
			t.Errorf("%s: %+v is granted as %+v: %v", field.Name, it, g.Item, err)
		}
	}
}
