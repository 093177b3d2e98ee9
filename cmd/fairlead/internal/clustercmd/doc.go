// Package clustercmd implements the commands that operate a cluster: cluster, cell, placement,
// migrate, tls and backup. Start with cluster.go.
package clustercmd
