package command

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// These helpers build encodings that the codec would never write.

func appendVarint(b []byte, num protowire.Number, n uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.VarintType), n)
}

func appendBytes(b []byte, num protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, num, protowire.BytesType), v)
}

func encodeEnvelope(e envelope) []byte { return codec.Append(nil, e.fields) }

// storedSettings returns the settings that need a row in settingFields: all but the terms.
func storedSettings() tenancy.Settings {
	return tenancy.AllSettings &^ tenancy.Terms{}.Changes().Settings()
}

// fillRandomly sets most fields of v to small random values.
func fillRandomly(r *rand.Rand, v reflect.Value) {
	switch k := v.Kind(); {
	case r.IntN(8) == 0:
	case v.Type() == reflect.TypeFor[tenancy.Terms]():
		var values tenancy.TermValues
		fillRandomly(r, reflect.ValueOf(&values).Elem())
		v.Set(reflect.ValueOf(values.Terms()))
	case v.CanInt():
		v.SetInt(r.Int64N(featureLevelMax + 1))
	case v.CanUint():
		v.SetUint(r.Uint64N(uint64(cell.ClassBatch) + 1))
	case k == reflect.String:
		v.SetString(strings.Repeat("x", 1+r.IntN(40)))
	case k == reflect.Bool:
		v.SetBool(true)
	case k == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandomly(r, v.Elem())
	case k == reflect.Struct:
		for _, field := range v.Fields() {
			fillRandomly(r, field)
		}
		switch c := v.Addr().Interface().(type) { // these store only the settings of their policy
		case *CreateTenant:
			c.Values = tenancy.TenantPolicy{}.Inherit(&c.Values, 0)
		case *UpdateTenant:
			c.Set = tenancy.Settings(r.Uint64()) & storedSettings()
			c.Values = tenancy.TenantPolicy{}.Inherit(&c.Values, ^c.Set)
		}
	case k == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fallthrough
	default:
		for i := range v.Len() {
			fillRandomly(r, v.Index(i))
		}
	}
}

// This test uses reflection, so it also covers commands and fields that are added later.
func TestEveryFieldIsStored(t *testing.T) {
	golden := map[Type]bool{}
	for _, c := range corpus() {
		golden[TypeOf(c)] = true
	}
	r := rand.New(rand.NewPCG(1, 2))
	for typ := range Type(256) {
		k, ok := typ.kind()
		if !ok {
			continue
		}
		empty, err := k.body.decode(nil)
		if err != nil || TypeOf(empty) != typ {
			t.Fatalf("the row of %v holds a %T: %v", typ, empty, err)
		}
		if !golden[typ] {
			t.Errorf("%v has no golden bytes: add an example to corpus and run with -rewrite", typ)
		}
		for range 50 {
			v := reflect.New(reflect.TypeOf(empty)).Elem()
			fillRandomly(r, v)
			c, _ := reflect.TypeAssert[Command](v)
			if got, err := Decode(Encode(c)); err != nil || !reflect.DeepEqual(got, c) {
				t.Fatalf("%#v becomes %#v, %v", c, got, err)
			}
		}
	}
}
