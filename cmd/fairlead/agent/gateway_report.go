package agent

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/dataplane/client"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file carries a gateway's counts of API keys to the control plane's leader. In a cluster they
// travel with the agent's registration.

// gatewayReport returns the report for the next registration, or nil if the agent has no gateway.
// It repeats a report until that is answered, so that an election loses no use of a key.
func (n *node) gatewayReport() *pb.GatewayReport {
	g := n.gateway
	if g == nil {
		return nil
	}

	if g.unanswered == nil {
		g.unanswered = g.server.KeyActivity().Report()
		if n.public != nil {
			g.unanswered.CertificateExpireTime = timestamppb.New(n.public.expires())
		}
	}
	return g.unanswered
}

// gatewayReported takes the answer to a registration.
func (n *node) gatewayReported(resp *pb.RegisterResponse) {
	if g := n.gateway; g != nil {
		g.unanswered = nil
		g.server.KeyActivity().Recognize(resp.GetEndedKeys())
	}
}

// reportGateway reports to the control plane in the same process, for the last time when ctx ends.
func (a *Agent) reportGateway(ctx context.Context) {
	activity, control := a.gateway.server.KeyActivity(), a.control.server
	for running := true; running; {
		running = client.Pause(ctx, registerEvery) == nil

		report := activity.Report()
		if a.certificateExpires != nil {
			report.CertificateExpireTime = timestamppb.New(a.certificateExpires())
		}
		activity.Recognize(control.ReportGateway(a.role, report))
	}
	control.SaveKeyUse(context.WithoutCancel(ctx))
}
