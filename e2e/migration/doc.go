// Package migration simulates tenant migrations with the production packages: the state machines of
// two cells and the control plane, and the driver's decisions. The simulation controls time, the
// network, crashes and the choice of driver, so the same seed gives the same run.
//
// The package contains only tests.
package migration
