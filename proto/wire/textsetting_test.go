package wire_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func TestMessagesHaveEveryTextSetting(t *testing.T) {
	var policy tenancy.TenantPolicy
	for _, setting := range policy.TextSettings() {
		*setting.Value = setting.Name
		for _, m := range []proto.Message{
			&pb.Tenant{}, &pb.TenantPromise{}, &pb.CreateTenantRequest{}, &pb.UpdateTenantRequest{},
		} {
			if m.ProtoReflect().Descriptor().Fields().ByTextName(setting.Name) == nil {
				t.Fatalf("%T has no field %s", m, setting.Name)
			}
		}
	}
	got, err := wire.ParsePolicy("policy", wire.PolicyMessage(policy))
	if err != nil || got != policy {
		t.Errorf("got %+v, %v; want %+v", got, err, policy)
	}
}
