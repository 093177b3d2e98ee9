package access

import (
	"maps"
	"slices"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
	"github.com/fairlead/fairlead/proto/rejection"
)

// tryStream makes every call that a stream carries, for each tenant, on one stream of a caller that
// may open it. The same rules hold as for plain calls.
func (m *matrix) tryStream(conn *client.Conn, who string) {
	caller := m.identities[who].caller
	if m.rules[rpc.StreamServiceCallProcedure].Answer(caller, "", nil) != 0 {
		return
	}
	stream := must(rpc.NewStreamServiceClient(conn.HTTP, conn.URL).Call(m.t.Context()))
	defer stream.CloseResponse() //nolint:errcheck // nothing more is wanted
	defer stream.CloseRequest()  //nolint:errcheck // as above
	ask := func(call *pb.CallRequest) *pb.CallResponse {
		if err := stream.Send(call); err != nil {
			m.t.Fatal(err)
		}
		return must(stream.Receive())
	}
	procedures, id := ask(&pb.CallRequest{}).GetTerms().GetProcedures(), uint64(0)
	if len(procedures) == 0 {
		m.t.Errorf("a stream of %s carries nothing", who)
	}
	tenants := map[cell.TenantID]cell.OrganizationID{"acme": "group", "globex": ""}
	for _, named := range append(slices.Sorted(maps.Keys(tenants)), "") {
		for _, procedure := range procedures {
			id++
			var got connect.Code
			r := ask(&pb.CallRequest{
				Id: id, Procedure: procedure, Tenant: string(named),
			}).GetRejection()
			if r != nil {
				got = rejectionCode(rejection.New(client.FromRejection(r).Code, r))
			}
			want := m.rules[procedure].Answer(caller, named, tenants)
			if got != want || r.GetReason() == rejection.ReasonOutcomeUnknown {
				m.t.Errorf("%s on a stream by %s for %q: want %v, got %v",
					procedure, who, named, want, r)
			}
		}
	}
}
