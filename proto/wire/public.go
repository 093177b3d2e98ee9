package wire

import (
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// PublicProcedure summarizes an RPC that gateways accept from outside the cluster.
type PublicProcedure struct {
	Path      string // such as /fairlead.v1.JobService/Submit
	ForTenant bool   // a platform key must name the tenant in [HeaderTenant]
	Anonymous bool   // needs no API key
	// Scopes lists the scopes of which a key needs one. If it is empty, any valid key is enough.
	Scopes []cell.Permission
}

// PublicProcedures returns the rows that are not internal, sorted by path.
func PublicProcedures() []PublicProcedure {
	var public []PublicProcedure
	for _, path := range slices.Sorted(maps.Keys(procedures)) {
		if p := procedures[path]; !p.Internal() {
			public = append(public, PublicProcedure{
				Path: path, ForTenant: p.ForTenant, Anonymous: p.Anonymous,
				Scopes: slices.DeleteFunc(cell.Permissions(), func(scope cell.Permission) bool {
					asOperator := p.Operators && (scope == operate || scope == admin)
					return scope != p.Scope && scope != p.OrScope && !asOperator
				}),
			})
		}
	}
	return public
}
