package command

import (
	"cmp"
	"strings"

	"github.com/fairlead/fairlead/cell"
)

// FirstUse charges a new tenant to the API key whose submission creates it.
type FirstUse struct {
	Key KeyID
	// TenantsMax is how many tenants the key may create in its lifetime.
	TenantsMax int
}

// firstUseWord starts the audit record's detail of such a tenant.
const firstUseWord = "first_use"

// ByFirstUse reports whether r is the record of a tenant that first use created.
func (r Record) ByFirstUse() bool {
	return r.Action == Name(CreateTenant{}) && strings.HasPrefix(r.Detail, firstUseWord+"=")
}

// FieldTenantPrefix is the name of an organization's tenant prefix in the API and in manifests.
const FieldTenantPrefix = "tenant_prefix"

// prefixSeparators is the punctuation of ASCII.
const prefixSeparators = "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"

// checkTenantPrefix requires punctuation at the end. A prefix such as 10 would match ids that the
// platform chooses for its own customers.
func checkTenantPrefix(prefix string) error {
	if prefix == "" {
		return nil
	}
	var unterminated error
	if !strings.Contains(prefixSeparators, prefix[len(prefix)-1:]) {
		unterminated = cell.Invalidf(FieldTenantPrefix,
			"end it with a separator, as in acme- or acme/",
			"is %.140q, which does not end with punctuation", prefix)
	}
	return cmp.Or(cell.CheckTenantID(FieldTenantPrefix, prefix), unterminated)
}
