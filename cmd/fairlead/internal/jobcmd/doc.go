// Package jobcmd implements the job, batch, bulk, schedule and usage commands, which act on one
// tenant's work. Start with job_submit.go.
package jobcmd
