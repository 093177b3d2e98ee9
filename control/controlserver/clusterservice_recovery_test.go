package controlserver

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/state"
)

func TestAdoptionKeepsEverySetting(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		held := rapid.Make[tenancy.TenantPolicy]().Draw(t, "policy")
		for _, info := range tenancy.AllTerms() {
			held.Terms.Set(info.Term, rapid.Int64Range(0, info.Max).Draw(t, info.Name))
		}
		adopted := adoption(state.New().View(), held).Policy()
		if lost := adopted.Differences(held); lost != 0 {
			t.Fatalf("adoption changed %v", lost.Names())
		}
	})
}
