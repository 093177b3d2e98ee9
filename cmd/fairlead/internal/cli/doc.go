// Package cli holds the code that the command groups share: the [App] with its streams and
// configuration, the [Session] that calls the server, flag types, prompts, paging and formatting.
//
// Start with spec.go and session.go. The groups import this package and not each other, except that
// tenantcmd uses jobcmd for the schedules in manifests.
package cli
