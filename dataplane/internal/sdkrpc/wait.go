package sdkrpc

// StopAtLimitKey is the context key with which a worker tells a client not to wait for capacity
// when it submits a list of jobs. Any value but nil has that effect.
type StopAtLimitKey struct{}

// WaitedJobsKey is the context key under which a test offers the jobs of its finished waits, as a
// map from a wait's name to a slice of Job messages.
type WaitedJobsKey struct{}
