package contract_test

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/internal/contract"
)

func TestContractStatesEncryption(t *testing.T) {
	for _, key := range []tenancy.DataKey{"", "master.wrapped"} {
		f := month()
		f.Tenant.Policy.DataKey = key
		text := contract.Write(f).String()
		encrypted := strings.Contains(text, "payloads and results are encrypted on disk")
		unencrypted := strings.Contains(text, "are not encrypted on disk")
		if encrypted != (key != "") || unencrypted == encrypted ||
			strings.Contains(text, "wrapped") {
			t.Errorf("with the data key %q, the contract is %s", key, text)
		}
	}
}
