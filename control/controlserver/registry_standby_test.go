package controlserver

import (
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestRemovedAgentCannotRenewItsCertificate(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.cfg.Reissue = func([]byte, Peer, Peer) ([]byte, []byte, error) { return nil, nil, nil }
		check := func(when string, name command.AgentName, id cell.ID, allowed bool) {
			t.Helper()
			ctx := asPeer(t.Context(), command.RoleCell, name, id)
			_, err := c.Registry().RenewCertificate(ctx, &pb.RenewCertificateRequest{})
			if allowed && err != nil ||
				!allowed && connect.CodeOf(err) != connect.CodePermissionDenied {
				t.Errorf("%s: renewal returned %v, but allowed is %t", when, err, allowed)
			}
		}
		ok := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c.openCell("east", 10, nil)
		c.register(command.RoleCell, "east-b", "east")
		check("a voter", "east-a", "east", true)
		check("before joining", "east-b", "east", true)

		join := &pb.AddPeerRequest{Cell: "east", Name: "east-b"}
		ok(clusterService{c.Server}.AddPeer(c.ctx, join))
		c.registerAll()
		ok(clusterService{c.Server}.RemovePeer(c.ctx,
			&pb.RemovePeerRequest{Cell: "east", Name: "east-b"}))
		check("after leaving", "east-b", "east", false)
		c.registerAll()
		check("after registering again", "east-b", "east", false)
		ok(clusterService{c.Server}.AddPeer(c.ctx, join))
		check("after joining again", "east-b", "east", true)

		check("an agent whose record was dropped", "west-a", "west", false)
	})
}
