// Package tenancy defines what a tenant is entitled to and limited by: policies, settings, terms,
// quotas, plans and pauses.
//
// It owns their valid ranges and their text forms. The control plane stores them, and cells enforce
// them. Start with [TenantPolicy]. [Setting] and [Term] list the values that a policy can set.
package tenancy
