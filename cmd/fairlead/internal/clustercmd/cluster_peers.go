package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const logOfCell = "`cell` to act on (default: the control plane)"

// logOf names a Raft group in messages.
func logOf(cellName string) string {
	if cellName == "" {
		return "the control plane"
	}
	return "cell " + cellName
}

func clusterPeersCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "peers", Short: "List the Raft replicas of the control plane or a cell",
		Long: `List the Raft replicas of the control plane or of a cell. The table shows the
leader, the voters, each replica's position in the log and its last contact with the leader.`,
		Example: "  fairlead cluster peers\n  fairlead cluster peers --cell cell-a -o json",
		Cell:    logOfCell,
		Check:   cli.CheckCell,
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Call(ctx, s, "list the replicas of "+logOf(a.Cell),
				s.Cluster.ListPeers, &pb.ListPeersRequest{Cell: a.Cell})
			if err != nil {
				return err
			}
			return printPeers(s.Out, resp)
		},
	})
}

func printPeers(p *output.Printer, resp *pb.ListPeersResponse) error {
	voters := 0
	for _, peer := range resp.GetPeers() {
		if peer.GetVoter() {
			voters++
		}
	}

	var desc output.Fields
	desc.Line("Term", resp.GetTerm())
	desc.Linef("Last entry", "%d, committed %d, snapshot at %d", resp.GetLastIndex(),
		resp.GetCommitIndex(), resp.GetSnapshotIndex())
	desc.Linef("Voters", "%d (configured: %d)", voters, resp.GetVotersWanted())
	desc.Line("Healing", output.Text(resp.GetHealing()))
	addPeers(&desc, resp.GetLastIndex(), resp.GetPeers()...)
	return p.Result(cli.Lines(resp.GetPeers(), (*pb.Peer).GetName), resp, desc)
}

// addPeers adds a table of replicas. last is the index of the leader's last entry.
func addPeers(desc *output.Fields, last uint64, peers ...*pb.Peer) {
	table := desc.Table("PEER", "STATE", "ADDRESS", "BEHIND", "LAST CONTACT")
	for _, peer := range peers {
		state, behind, contact := "non-voter", output.None, output.None
		if peer.GetLastContact() != nil {
			behind = strconv.FormatUint(last-min(last, peer.GetLastIndex()), 10)
			contact = output.ProtoDuration(peer.GetLastContact()) + " ago"
		}

		if peer.GetLeader() {
			state, behind, contact = "leader", "0", "now"
		} else if peer.GetVoter() {
			state = "voter"
		}
		table.Add(peer.GetName(), state, peer.GetRaftAddress(), behind, contact)
	}
}

func clusterJoinCommand(a *cli.App) *cobra.Command {
	var nonVoter bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "join NAME", Aliases: []string{"add-peer"},
		Short: "Add an agent as a Raft replica",
		Long: `Add a registered agent as a replica of the control plane or of its cell, and wait
until it has caught up. It then becomes a voter, unless you pass --non-voter. The command is safe
to repeat.`,
		Example: "  fairlead cluster join control-4\n" +
			"  fairlead cluster join cell-a-4 --cell cell-a\n" +
			"  fairlead cluster join control-4 --non-voter",
		Cell: logOfCell,
		Check: func(cmd *cobra.Command, args []string) error {
			return errors.Join(cell.CheckID("NAME", args[0]), cli.CheckCell(cmd, args))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			s.Notef("Adding %s to %s and waiting for it to catch up.", s.Arg, logOf(a.Cell))
			resp, err := cli.CallWithTimeout(ctx, s, max(changeTimeout, s.Timeout),
				"add "+s.Arg+" to "+logOf(a.Cell), s.Cluster.AddPeer,
				&pb.AddPeerRequest{Cell: a.Cell, Name: s.Arg, NonVoter: nonVoter})
			if err != nil {
				return err
			}

			s.HintCommand("cluster peers", display.Flag("cell", a.Cell))
			var desc output.Fields
			addPeers(&desc, resp.GetPeer().GetLastIndex(), resp.GetPeer())
			return s.Out.Result(resp.GetPeer().GetName(), resp.GetPeer(), desc)
		},
	})
	cmd.Flags().BoolVar(&nonVoter, "non-voter", false, "do not promote the replica to a voter")
	return cmd
}

func clusterLeaveCommand(a *cli.App) *cobra.Command {
	var force bool
	cmd := a.AdminCommand(cli.Spec{
		Use: "leave NAME", Aliases: []string{"remove-peer"},
		Short: "Remove a Raft replica",
		Long: `Remove a replica from the control plane or from a cell. The request is rejected if
fewer voters than configured would remain. Add another replica first, or pass --force, which asks
for confirmation.`,
		Example: "  fairlead cluster leave control-2\n" +
			"  fairlead cluster leave cell-a-2 --cell cell-a --force --yes",
		Yes:  true,
		Cell: logOfCell,
		Check: func(cmd *cobra.Command, args []string) error {
			err := errors.Join(cell.CheckID("NAME", args[0]), cli.CheckCell(cmd, args))
			if err != nil {
				return err
			}
			question := fmt.Sprintf("Remove %s from %s, even if it then cannot survive another "+
				"failure?", args[0], logOf(a.Cell))
			return a.Confirm(cmd.Context(), a.Yes || !force, question)
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			resp, err := cli.Call(ctx, s, "remove "+s.Arg+" from "+logOf(a.Cell),
				s.Cluster.RemovePeer,
				&pb.RemovePeerRequest{Cell: a.Cell, Name: s.Arg, Force: force})
			if err != nil {
				return err
			}
			s.HintCommand("cluster peers", display.Flag("cell", a.Cell))
			return s.Out.Resultf(s.Arg, resp, "%s is no longer a replica of %s.", s.Arg,
				logOf(a.Cell))
		},
	})
	cmd.Flags().BoolVar(&force, "force", false, "remove the replica even if too few voters remain")
	return cmd
}

func clusterTransferCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "transfer [NAME]", Short: "Transfer Raft leadership",
		Long: `Transfer leadership of the control plane or of a cell to the named voter, or to any
voter that is up to date. A voter that would hand over again for lack of disk space is rejected.
Requests in flight are briefly held or retried.`,
		Example: "  fairlead cluster transfer\n  fairlead cluster transfer cell-a-2 --cell cell-a",
		Cell:    logOfCell,
		Check: func(cmd *cobra.Command, args []string) error {
			return errors.Join(cli.CheckCell(cmd, args), cli.CheckEach("NAME", args, cell.CheckID))
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			req := &pb.TransferLeadershipRequest{Cell: a.Cell, Name: s.Arg}
			resp, err := cli.Call(ctx, s, "transfer leadership of "+logOf(a.Cell),
				s.Cluster.TransferLeadership, req)
			if err != nil {
				return err
			}
			if resp.GetLeader() == "" { // the new leader is not known yet
				return s.Out.Resultf("", resp, "Transferred leadership of %s.", logOf(a.Cell))
			}

			return s.Out.Resultf(resp.GetLeader(), resp, "%s is the leader of %s.",
				output.Safe(resp.GetLeader()), logOf(a.Cell))
		},
	})
}

// changeTimeout limits a Raft membership change. A new replica must first receive the whole state.
const changeTimeout = 10 * time.Minute
