// Package runcmd implements the commands that run a long-lived process (dev, server, agent, worker,
// outbox and demo) and the config command. Start with dev.go.
package runcmd
