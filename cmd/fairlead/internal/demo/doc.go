// Package demo demonstrates a noisy neighbor on this machine. It runs the same jobs first in
// arrival order and then through Fairlead, and compares the quiet tenants' waits. Start with [Run].
//
// The package owns the workload, the processes and the results. The processes are real: a server
// with its own durable log for each policy ([Serve]), workers ([Work]), and applications that
// submit over loopback with an API key for each tenant. Run starts them from its own binary and
// stops them. A child exits when its standard input closes, so none outlives the parent, and the
// state directory is removed with them.
//
// A seed gives both policies the same jobs, durations and arrival times. A job's wait lasts from
// its submission to the start of its handler, each measured by the process involved. The handler's
// start and end times are in the job's result, which is read back from the cell. A job counts as
// completed only if the result has the correct checksum of its payload. Nothing else affects the
// results. The live view uses reports that workers send over a pipe; the results use those only for
// a failed or unfinished job, which has no result.
//
// The demo never follows a symbolic link out of the given directory, and never holds a file's
// content in memory.
package demo
