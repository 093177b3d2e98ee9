package controlserver

import (
	"context"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const reasonNoStandby = "NO_STANDBY"

// assignment returns the role that a caller with a standby's certificate is to take, if any.
func (reg registry) assignment(p Peer) (Peer, bool) {
	a, ok := reg.machine.View().Agent(p.Name)
	assigned := ok && p.Role == command.RoleStandby && a.Standby && a.Role != command.RoleStandby
	return Peer{Role: a.Role, Name: a.Name, Cell: a.Cell}, assigned
}

// assigned reports whether a registering standby has a role to take. A standby whose cell no longer
// exists is released instead.
func (reg registry) assigned(ctx context.Context, p Peer) (bool, error) {
	as, ok := reg.assignment(p)
	home, exists := reg.machine.View().Cell(as.Cell)
	if !ok || as.Cell == "" || (exists && home.Phase != placement.PhaseAbandoned) {
		return ok, nil
	}
	_, err := reg.proposeAs(ctx, p.actor(), command.ForgetAgent{Name: p.Name, Time: reg.instant()})
	return false, err
}

// RenewCertificate implements RegistryService.
func (reg registry) RenewCertificate(
	ctx context.Context, req *pb.RenewCertificateRequest,
) (_ *pb.RenewCertificateResponse, err error) {
	defer reg.convertError(ctx, &err)
	p, err := reg.peer(ctx)
	if err != nil {
		return nil, err
	}
	if reg.cfg.Certifier == nil || reg.cfg.Reissue == nil {
		return nil, errNoAuthority
	}

	as, assigned := reg.assignment(p)
	if !assigned {
		as = p
	}
	if err := reg.verify(ctx); err != nil {
		return nil, err
	}
	if err := reg.checkNotRemoved(ctx, p); err != nil {
		return nil, err
	}

	cert, caKey, err := reg.cfg.Reissue(req.GetCertificate(), p, as)
	if err != nil {
		return nil, cell.Invalidf("certificate", "create a new one with fairlead tls cert",
			"cannot be renewed (%s)", err.Error())
	}
	return &pb.RenewCertificateResponse{Certificate: cert, AuthorityKey: caKey}, nil
}

// checkNotRemoved rejects a replica that has had a log but is no longer a voter. Being registered
// is not enough, because a removed agent that keeps running registers again.
func (reg registry) checkNotRemoved(ctx context.Context, p Peer) error {
	if p.Role != command.RoleCell && p.Role != command.RoleControl {
		return nil
	}

	view := reg.machine.View()
	if a, ok := view.Agent(p.Name); ok && a.Role == p.Role && a.Cell == p.Cell {
		home, _ := view.Cell(a.Cell)
		voters, err := reg.votersOf(ctx, a.Agent, home)
		if err != nil {
			return err
		}
		if !a.LogOpen || home.Phase == placement.PhaseForming || hasVoter(voters, a.Name) {
			return nil
		}
	}

	return peerError("agent %s was removed from its Raft group, so its certificate "+
		"is not renewed: stop the agent, or add it again with fairlead cluster join", p.Name)
}
