package wire

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fairlead/fairlead/cell/tenancy"
)

// Text returns a text setting's field of m, which is a tenant, a policy, or a request that creates
// or updates a tenant.
func Text(m proto.Message, t tenancy.TextSetting) string {
	r := m.ProtoReflect()
	return r.Get(r.Descriptor().Fields().ByTextName(t.Name)).String()
}

// SetText sets the field that [Text] returns.
func SetText(m proto.Message, t tenancy.TextSetting, text string) {
	r := m.ProtoReflect()
	r.Set(r.Descriptor().Fields().ByTextName(t.Name), protoreflect.ValueOfString(text))
}
