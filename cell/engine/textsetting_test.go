package engine

import (
	"bytes"
	"testing"

	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestTextSettingsAreStored(t *testing.T) {
	for i, setting := range new(tenancy.TenantPolicy).TextSettings() {
		var want, got tenancy.TenantPolicy
		*want.TextSettings()[i].Value = "value"
		var writer wire
		writer.wholePolicy(&want)
		reader := wire{b: writer.b, reading: true}
		reader.wholePolicy(&got)
		if reader.err != nil || got != want {
			t.Errorf("%s: decoded %+v, %v; want %+v", setting.Name, got, reader.err, want)
		}
	}
}

// A release that adds a text setting must keep the bytes of the policies that do not use it.
func TestAddingATextSettingKeepsTheEncoding(t *testing.T) {
	rows := func(values []string) (settings []tenancy.TextSetting) {
		for i := range values {
			settings = append(settings, tenancy.TextSetting{Value: &values[i]})
		}
		return settings
	}
	encode := func(values ...string) []byte {
		var w wire
		w.later()
		w.textSettings(rows(values))
		w.trim()
		return w.b
	}
	if got := encode("", ""); len(got) > 0 {
		t.Errorf("empty settings are encoded as %x, want no bytes", got)
	}
	old := encode("", "second")
	if got := encode("", "second", ""); !bytes.Equal(got, old) {
		t.Errorf("with an unused third setting the encoding is %x, want %x", got, old)
	}
	var got [3]string
	reader := wire{b: old, reading: true}
	reader.textSettings(rows(got[:]))
	if want := [3]string{"", "second", ""}; reader.err != nil || got != want {
		t.Errorf("decoded %q, %v; want %q", got, reader.err, want)
	}
}
