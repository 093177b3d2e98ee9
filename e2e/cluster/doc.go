// Package cluster tests clusters of real processes under faults. While jobs are submitted, run,
// cancelled and read, the tests kill and pause agents, cut links in one or both directions, and
// hang disks. The callers' responses are checked against a model of one machine that never fails.
//
// It also runs the demos, and checks the statistics, metrics, alerts and traces of real processes.
package cluster
