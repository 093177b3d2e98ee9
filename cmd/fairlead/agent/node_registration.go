package agent

import (
	"context"
	"net"
	"os"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/identity"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// This file has the content of an agent's regular registration with the control plane. The request
// says what the agent is, and the response carries the control plane's orders.

// registration returns the agent's report to the control plane.
func (n *node) registration() *pb.RegisterRequest {
	a := n.cfg.Agent
	req := &pb.RegisterRequest{Agent: &pb.Agent{
		Name: a.Name, Role: roleMessage(a.Role), Cell: a.Cell, ApiAddress: a.APIAddress(),
		Version: n.cfg.Version, FeatureLevelMax: int32(command.FeatureLevelMax()),
	}}
	if a.HasLog() {
		req.Agent.RaftAddress = a.RaftAddress()
		req.Machine = machineOf(a)
		req.LimitsDigest = a.Limits.Digest()
	}

	req.Standby = n.store.Provisioned().Role == identity.RoleStandby
	req.Gateway = n.gatewayReport()
	n.host.describe(req)
	return req
}

// roleMessage converts a role to the API's enum. A later release's role becomes unspecified.
func roleMessage(role string) pb.AgentRole {
	return pb.AgentRole(pb.AgentRole_value["AGENT_ROLE_"+strings.ToUpper(role)])
}

// machineOf returns the name of an agent's machine, or "". A cluster on loopback addresses is
// deliberately on one machine, and many machines call themselves localhost.
func machineOf(a agentconfig.Agent) string {
	if a.Machine != "" {
		return a.Machine
	}

	advertised, _, _ := net.SplitHostPort(a.RaftAddress()) // the address was validated
	name, err := os.Hostname()
	if err != nil || setting.Loopback(advertised) || strings.HasPrefix(name, "localhost") {
		return ""
	}
	return name
}

// learn acts on the control plane's answer to a registration. An order may restart the agent, and
// the rest of the answer is then left to the next registration.
func (n *node) learn(ctx context.Context, resp *pb.RegisterResponse) {
	n.gatewayReported(resp)
	err := n.controls.learn(resp.GetControl())
	if err == nil && n.cfg.Agent.HasLog() {
		err = recordOwner(n.cfg.Agent.Dir, n.id.ClusterID)
	}
	if err != nil {
		n.logger.Error("cannot write to the state directory", "error", err)
	}

	switch h := n.host.(type) {
	case standbyHost:
		n.obey(ctx, nil, resp)
	case *cellHost:
		n.obey(ctx, h.log, resp)
		if n.restarting.Load() {
			return
		}
		h.learnLevel(int(resp.GetFeatureLevel()))
		if err := h.fence.learn(resp); err != nil {
			n.logger.Error("cannot write to the state directory", "error", err)
		}
		n.admit(h.log, resp)
	case *controlHost:
		n.obey(ctx, h.log, resp)
		if !n.restarting.Load() {
			n.admit(h.log, resp)
		}
	}
}
