package sdkrpc

// ParentJobKey is the context key under which a worker offers the ID of the running job, as a
// string, to the clients that its handler uses.
type ParentJobKey struct{}
