// Package launch runs Fairlead as processes on this machine, for the demos and end-to-end tests.
//
// A [Process] is any command, with its standard error in a log file. A [Group] is children of the
// running binary, which end with their parent. A [Cluster] is the names, ports and files of agents,
// and the commands that an operator would run to join them.
//
// These hold:
//
//   - Every process leads its own process group, so Ctrl-C at a terminal reaches only the parent.
//   - No process inherits a FAIRLEAD_ variable: the user's settings are for another cluster.
//   - A child of a Group ends when its standard input closes, so it never outlives its parent.
package launch
