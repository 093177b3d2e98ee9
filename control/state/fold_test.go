package state

import (
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

// Lowercase ids are found although the index of folded ids omits them.
func TestTenantsAlikeInAnyCase(t *testing.T) {
	ids := []cell.TenantID{"ASK", "Ask", "ask", "aſk", "b", "i", "É", "é", "İ"}
	s := New()
	for _, id := range ids {
		must(s.Apply(s.Index()+1, command.CreateTenant{Tenant: id, Time: 1}).Refused)
	}
	for _, id := range append(slices.Clone(ids), "B", "I", "aSK", "none") {
		var got []cell.TenantID
		for alike := range s.View().TenantsAlike(id) {
			got = append(got, alike.ID())
		}
		want := slices.DeleteFunc(slices.Clone(ids), func(other cell.TenantID) bool {
			return cell.FoldID(string(other)) != cell.FoldID(string(id))
		})
		if !slices.Equal(got, want) {
			t.Errorf("%s is like %v, want %v", id, got, want)
		}
	}
}
