// Package reference generates the pages of docs/reference that describe the code:
// configuration keys, tenant settings, the API, permissions, errors and alerts.
//
// Its test fails when a page is out of date, and make generate rewrites the pages. The metrics page
// is generated in cmd/fairlead/agent/metrics, whose tests have an agent with every metric, and the
// page of commands in cmd/fairlead.
package reference
