package forward

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/fairlead/fairlead/dataplane/gateway"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/wire"
)

// method describes how a procedure is forwarded.
type method struct {
	wire.Procedure
	procedure    string // the path
	service      string
	clientStream bool // the request is not buffered, so it cannot be retried
	serverStream bool // the response is passed on as it arrives
	safe         bool // has no side effect
	cellStreamed bool // a cell stream may carry it
	submits      bool // it submits jobs
}

// forwardedMethods combines the schema and the procedure table for all public procedures.
func forwardedMethods() map[string]method {
	out := map[string]method{}
	for path, m := range gateway.PublicMethods() {
		proc, _ := wire.Lookup(path)
		options, _ := m.Options().(*descriptorpb.MethodOptions)
		out[path] = method{
			Procedure: proc, procedure: path, service: string(m.Parent().FullName()),
			cellStreamed: gateway.CellStreamed(path),
			submits: path == rpc.JobServiceSubmitProcedure ||
				path == rpc.JobServiceSubmitBatchProcedure,
			clientStream: m.IsStreamingClient(), serverStream: m.IsStreamingServer(),
			safe: options.GetIdempotencyLevel() == descriptorpb.MethodOptions_NO_SIDE_EFFECTS,
		}
	}
	return out
}

// Mounts returns the forwarded services, for [gateway.Mux].
func (f *Forwarder) Mounts() []gateway.Mount {
	var out []gateway.Mount
	for _, path := range slices.Sorted(maps.Keys(f.methods)) {
		out = append(out, gateway.Mount{Path: "/" + f.methods[path].service + "/", Handler: f})
	}
	return slices.Compact(out)
}
