// Package world is the whole-system test. It runs the real control server, mover, three cell
// servers and a gateway in one [testing/synctest] bubble, drives them through the public API with
// random operations and faults, and checks invariants.
//
// # A run
//
// A seed selects features and tiny limits, and draws 200 steps (scenario_test.go). A step is one
// use of a generator: an RPC (gen_*_test.go, workers_test.go, backup_test.go) or a fault
// (faults_test.go). Steps overlap in time. Agents crash, are isolated or are lost for good, the
// control plane is restored from any earlier backup, and the network drops, delays and repeats
// calls (network_test.go).
//
// Safety is checked throughout. The model (model_test.go) follows every log, and check_logs_test.go
// has its invariants. Every response passes through check_responses_test.go. A sample of each
// cell's entries is applied during a snapshot and replayed on it (check_snapshots_test.go); add
// -world.snapshots 1 to check all.
//
// Liveness is checked when the steps are over. The operator (operator_test.go) follows the manual
// to recover the cluster, evacuates a cell, rotates the master key, and expects every migration,
// deletion and job to finish. TestEvacuationUnderFaults retires a cell during the faults instead.
//
// Each log lives in memory (log_test.go). In most seeds it has two followers (replica_test.go), which
// lag, install snapshots, must have the leader's state hash, and take over after a crash or a cell's
// handover. They do not vote, so Raft is not covered, and neither are TLS, gossip and the flight
// recorder's events. Package e2e/cluster tests those with real agents. Some seeds keep hourly cost
// records, in a temporary directory (cluster_records_test.go), and end by comparing the cost report
// with the jobs in the logs (check_bill_test.go).
//
// # Lifecycles
//
// Overlapping faults excuse a repeated job or a failed restore. TestLifecycle therefore draws a
// plan of operations that run one after another (lifecycle_test.go). It reuses the ids of deleted
// tenants, retires cells while their jobs run, restores lost cells into others, and reuses the
// cells' names. Workers of the Go SDK keep a ledger (lifecycle_ledger_test.go). Every job must run
// once, and the cost report must match the ledger's jobs and slot time. The flags below apply too.
//
// # Running seeds
//
//	go test ./e2e/world                        # a sample
//	FAIRLEAD_FULL=1 go test ./e2e/world        # the fixed seeds
//	go test ./e2e/world -world.seeds 1-2000 -timeout 1h
//
// A failure prints its seed and the invariant. The first one is shrunk, and also prints its history
// and a command like this:
//
//	go test ./e2e/world -run TestWorld -count 10 -world.seeds 17 -world.steps 4,31,88
//
// Add -world.verbose for all calls and the agents' logs, and -world.shrink=false to save time. A
// seed fixes the steps, but not goroutine scheduling or the servers' own random numbers, so a
// failure may need several runs to recur. Changing the generators changes the steps of every seed:
// keep a bug as a regression test in the package that had it.
//
// # Isolation
//
// The TestIsolation tests use default settings and no faults. They run each scene in two cells, and
// for reference in one. This command runs every scene with every fleet, and -world.verbose adds each
// cell's slots over time:
//
//	go test ./e2e/world -v -run TestIsolation -isolation.seeds 1-3
//
// # Liveness under limits
//
// TestNoAllowedJobWaitsBesideAnIdleSlot checks that a job that all its limits allow never waits a
// minute beside an idle slot that it may take. Each scene combines two of seven features: budgets,
// concurrency keys, sequences, reservations, kinds of worker, pinned workers and moves
// (liveness_scene_test.go). Any 56 consecutive seeds have every pair, in one cell and in several.
//
// The check uses only the settings, the submissions, the workers' runs and the tenants' cells
// (liveness_check_test.go). It allows for the slots and units that may be held for others, so it
// finds a stall, but not a loss of throughput. A failure prints the scene and each job's start.
// This command tries further seeds, and adds two random features to each pair:
//
//	go test ./e2e/world -run NoAllowedJob -liveness.seeds 57-280 -liveness.extra 2
//
// # Adding an RPC
//
// TestEveryProcedureHasAGenerator fails until each public row of the gateway's procedure table has
// a generator. Add one to the list of its service:
//
//	request(pauses, 26, func(s *step) *pb.ResumeTenantRequest {
//		return &pb.ResumeTenantRequest{Id: s.tenant, All: s.chance(70)}
//	}),
//
// The arguments are the feature that enables it, its weight, and a function that builds the
// request. The request's type selects the procedure, and the procedure table selects the API key.
// Use fixed for a constant request and script for several calls. Take all randomness from the step.
// Errors are expected, but the fixed seeds fail if the procedure never succeeds.
//
// If the feature makes a guarantee, add an invariant. If it can leave work for an operator,
// teach the operator the documented action.
//
// Checks must hold under any scheduling: assert invariants, never a particular order or outcome.
// The code under test must not hold a mutex while it waits for a call or a timer, because a
// goroutine that waits for a mutex stops the bubble's clock.
package world
