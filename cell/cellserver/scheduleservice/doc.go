// Package scheduleservice serves ScheduleService and fires due schedules. Package schedule decides
// when a schedule fires; this package stores each schedule as an object of its lane, and submits a
// firing's job in the same log entry as the schedule's new state.
//
// The schedules of a plan arrive in each tenant's policy. plansync.go gives the tenant an ordinary
// schedule for each of them, and plan.go keeps that schedule in line with its definition.
//
// Start with the handlers in service.go, then read the firing loop in runner.go.
package scheduleservice
