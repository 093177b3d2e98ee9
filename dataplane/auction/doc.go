// Package auction gives the free slots of shared workers to cells, so that any number of cells
// behaves like one.
//
// Each gateway has a [Board]. It holds the workers' polls and each cell's latest status (see package
// sharing). [Board.Next] ranks the cells' bids as one scheduler ranks tenants: by class, then by
// priority, then by slots per unit of weight. It returns turns, each of which lets one cell lease
// jobs for one worker.
//
// Start with next.go, whose steps are in division.go and choose.go. index.go groups the workers by
// their traits, and flight.go sums up the turns, so that a slot's cost does not grow with the fleet.
//
// worker.go follows a poll from its arrival to its response, source.go follows the cells, and
// elsewhere.go sums them up. roster.go lists the workers for the cells, and keep.go lets cells
// refill slots. doubt.go recovers lost grants. contain.go and trial.go deal with jobs that kill
// workers. memory.go keeps the load of a cell that has lost its leader. spread.go spreads the floor
// over the workers, and lead.go evens out the backlogs' slot time. check.go verifies the indexes.
// slowdown.go narrows the offers of workers that fail their jobs, and loan.go lends those workers.
// fanout.go and reserved.go keep a fan-out from the other class's slots and from reserved ones.
//
// Invariants:
//
//   - A board holds nothing that must survive it. Outcomes go straight to the cells, and a cell
//     recovers a lost grant from the worker's next list of leases.
//   - Gateways do not coordinate. A worker has one poll at a time, and every count of slots in use
//     comes from the cells.
//   - If a worker stays with one gateway, its poll waits for no cell longer than [Patience], and no
//     job waits for a cell whose last turn was late.
//   - A worker gets jobs only from cells whose labels it has.
//
// The package is pure and not safe for concurrent use.
package auction
