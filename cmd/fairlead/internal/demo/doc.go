// Package demo runs the demos on this machine. Start with [Run], which gives each scene a
// directory, a board for its events and a report.
//
// The processes are real, and are started from the current binary. A child exits when its standard
// input closes, so none outlives the parent, and a temporary directory is removed with them. A
// child that exits unexpectedly ends the run with its last log lines.
//
// # The comparison (comparison*.go)
//
// The same jobs run first in arrival order and then through Fairlead. Each policy has a server with
// a durable log ([Serve]), workers ([Work]), and an application with an API key for each tenant. A
// job's wait lasts from its submission to the start of its handler. The handler's times are in the
// job's result, which counts only if it has the correct checksum of the payload. The live view uses
// reports that workers send over a pipe; the results use those only for a job without a result.
//
// With the user's files (folder.go), the demo never follows a symbolic link out of the given
// directory, and never holds a file's content in memory.
//
// # The cluster scenes (cluster*.go)
//
// One scene kills leaders (failover*.go), and the other migrates a tenant live (whale*.go). The
// cluster is set up with fairlead cluster prepare, bootstrap and seed, as an operator would. A
// directory that was given can be reused, because it records the ports.
//
// A job counts as accepted if its submission succeeded, as completed if the cell lists it as
// succeeded, and as lost if it is still not completed after a generous timeout.
package demo
