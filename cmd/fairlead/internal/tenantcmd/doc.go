// Package tenantcmd implements the commands that administer tenants: tenant, organization, key,
// plan, budget, quota, objective, apply and audit. Start with tenant.go.
package tenantcmd
