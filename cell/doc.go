// Package cell defines the types that every part of Fairlead shares: tenants, classes, lanes, jobs,
// costs, weights, callers and the typed errors of admission control.
//
// It owns the meaning and valid range of these types, and has no state, I/O or wire format. Values
// returned by its parsers are already validated, so a [TenantID] from [ParseTenantID] needs no
// further check. The zero value of an identifier is never valid.
//
// Start with [Lane]. Tenants' policies are in package tenancy. The Go SDK exposes [Class],
// [ConcurrencyKey], [Resources], [FieldError] and [LimitError], so those must stay compatible.
package cell
