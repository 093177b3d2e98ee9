package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// changeTimeout limits a Raft membership change. A new replica must first receive the whole state.
const changeTimeout = 10 * time.Minute

func clusterCommand(a *cli.App) *cobra.Command {
	return cli.Group("cluster", "Set up, back up and upgrade a cluster",
		`A cluster consists of agents: control agents form the control plane, cell agents store
jobs, and gateways accept connections. "prepare" and "bootstrap" create a cluster. Commands for
replicas and snapshots act on the control plane, or on a cell if you pass --cell.

Reading requires an API key with the operate scope, and making changes requires the admin scope.`,
		"  fairlead cluster get\n"+
			"  fairlead cluster peers --cell cell-a\n"+
			"  fairlead cluster snapshot save control.snap",
		clusterPrepareCommand(a), clusterBootstrapCommand(a), clusterSeedCommand(a),
		clusterGetCommand(a), clusterMembersCommand(a),
		clusterPeersCommand(a), clusterJoinCommand(a), clusterLeaveCommand(a),
		clusterTransferCommand(a), clusterSnapshotCommand(a), clusterTokenCommand(a),
		clusterAutopilotCommand(a), clusterUpgradeCommand(a),
		clusterRecoverCommand(a), clusterRecoveryCommand(a))
}

const logOfCell = "`cell` to act on (default: the control plane)"

// logOf names a Raft group in messages.
func logOf(cellName string) string {
	if cellName == "" {
		return "the control plane"
	}
	return "cell " + cellName
}

func clusterGetCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "get", Aliases: []string{"status"}, Short: "Show the cluster and its agents",
		Long: `Show the cluster and every registered agent, with the time of the agent's last
contact with the control plane.`,
		Example: "  fairlead cluster get\n  fairlead cluster get -o wide\n  fairlead cluster get -o json",
		Args:    cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "get the cluster",
				s.Cluster.GetCluster, &fairleadv1.GetClusterRequest{})
			if err != nil {
				return err
			}
			return printCluster(a, s.Out, resp)
		}),
	}
}

func printCluster(a *cli.App, p *output.Printer, c *fairleadv1.GetClusterResponse) error {
	if !p.Human() {
		return p.Object(c.GetClusterId(), c)
	}
	level := cli.Decimal(int64(c.GetFeatureLevel()))
	if c.GetFeatureLevelMax() > c.GetFeatureLevel() {
		level += fmt.Sprintf("; all agents support %d, so you can run: fairlead cluster upgrade",
			c.GetFeatureLevelMax())
	}
	restores := ""
	if c.GetRestores() > 0 {
		restores = cli.Decimal(c.GetRestores())
	}
	err := p.Describe([]output.Pair{
		{Key: "Cluster", Value: output.Safe(c.GetClusterId())},
		{Key: "Created", Value: a.TimeWithAge(c.GetCreateTime())},
		{Key: "Leader", Value: output.Safe(c.GetLeader())},
		{Key: "Feature level", Value: level},
		{Key: "Restored", Value: restores},
		{Key: "Tenants", Value: cli.Decimal(c.GetTenants())},
		{Key: "Cells", Value: cli.Decimal(c.GetCells())},
	})
	if err != nil {
		return err
	}
	var rows [][]string
	for _, g := range c.GetAgents() {
		rows = append(rows, []string{
			output.Safe(g.GetName()), roleText(g.GetRole()), output.Safe(g.GetCell()),
			output.Safe(g.GetApiAddress()), output.Safe(g.GetRaftAddress()),
			output.Safe(g.GetVersion()), cli.Decimal(int64(g.GetFeatureLevelMax())),
			output.Age(a.Now(), g.GetLastSeen()),
		})
	}
	return cli.Section(p, output.Columns(
		"AGENT", "ROLE", "CELL", "ADDRESS", "[LOG]", "VERSION", "[LEVEL]", "SEEN",
	), rows)
}

func roleText(r fairleadv1.AgentRole) string { return output.Enum(r, "AGENT_ROLE_") }

func clusterMembersCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "members", Short: "List agents as seen by gossip",
		Long: `List every agent as one agent sees it through gossip: its state (alive, suspect,
dead or left), its load and its certificate's expiry. Gossip is only a hint, and never decides
leadership or ownership.`,
		Example: "  fairlead cluster members\n  fairlead cluster members -o json",
		Args:    cli.Arguments(false),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "list the members",
				s.Cluster.ListMembers, &fairleadv1.ListMembersRequest{})
			if err != nil {
				return err
			}
			a.Notef("As seen by %s.", output.Safe(resp.GetSeenBy()))
			a.WarnExpiring(resp.GetMembers())
			return output.WriteList(s.Out, memberView(a), resp.GetMembers())
		}),
	}
}

func memberView(a *cli.App) output.View[*fairleadv1.Member] {
	return output.View[*fairleadv1.Member]{
		Columns: output.Columns(
			"MEMBER", "ROLE", "CELL", "STATE", "BUSY", "CERTIFICATE", "[ADDRESS]", "[GOSSIP]",
		),
		Row: func(m *fairleadv1.Member) []string {
			return []string{
				output.Safe(m.GetName()), roleText(m.GetRole()), output.Safe(m.GetCell()), output.Safe(m.GetState()),
				strconv.Itoa(int(m.GetLoadPercent())) + " %", certificateText(a, m.GetCertificateExpireTime()),
				output.Safe(m.GetApiAddress()), output.Safe(m.GetGossipAddress()),
			}
		},
		Name: (*fairleadv1.Member).GetName,
	}
}

func clusterPeersCommand(a *cli.App) *cobra.Command {
	var cellName string
	cmd := &cobra.Command{
		Use: "peers", Short: "List the Raft replicas of the control plane or a cell",
		Long: `List the Raft replicas of the control plane or of a cell. The table shows the
leader, the voters, each replica's position in the log and its last contact with the leader.`,
		Example: "  fairlead cluster peers\n  fairlead cluster peers --cell cell-a -o json",
		Args:    cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error { return cli.CheckCell(cmd, cellName) },
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "list the replicas of "+logOf(cellName),
				s.Cluster.ListPeers, &fairleadv1.ListPeersRequest{Cell: cellName})
			if err != nil {
				return err
			}
			return printPeers(s.Out, resp)
		}),
	}
	cli.CellFlag(cmd, &cellName, logOfCell)
	return cmd
}

func printPeers(p *output.Printer, resp *fairleadv1.ListPeersResponse) error {
	if !p.Human() {
		names := cli.TextsOf(resp.GetPeers(), (*fairleadv1.Peer).GetName)
		return p.Object(strings.Join(names, "\n"), resp)
	}
	voters := 0
	for _, peer := range resp.GetPeers() {
		if peer.GetVoter() {
			voters++
		}
	}
	unsigned := func(n uint64) string { return strconv.FormatUint(n, 10) }
	err := p.Describe([]output.Pair{
		{Key: "Term", Value: unsigned(resp.GetTerm())},
		{
			Key: "Last entry",
			Value: unsigned(resp.GetLastIndex()) + ", committed " + unsigned(resp.GetCommitIndex()) +
				", snapshot at " + unsigned(resp.GetSnapshotIndex()),
		},
		{Key: "Voters", Value: fmt.Sprintf("%d (configured: %d)", voters, resp.GetVotersWanted())},
		{Key: "Healing", Value: output.SafeText(resp.GetHealing())},
	})
	if err != nil {
		return err
	}
	return cli.Section(p, peerColumns(), peerRows(resp.GetPeers(), resp.GetLastIndex()))
}

func peerColumns() []output.Column {
	return output.Columns("PEER", "STATE", "ADDRESS", "BEHIND", "LAST CONTACT")
}

// peerRows returns a row for each replica. last is the index of the leader's last entry.
func peerRows(peers []*fairleadv1.Peer, last uint64) [][]string {
	rows := make([][]string, 0, len(peers))
	for _, peer := range peers {
		state := "non-voter"
		switch {
		case peer.GetLeader():
			state = "leader"
		case peer.GetVoter():
			state = "voter"
		}
		behind := output.None
		if peer.GetLastContact() != nil {
			behind = strconv.FormatUint(last-min(last, peer.GetLastIndex()), 10)
		}
		contact := output.ProtoDuration(peer.GetLastContact())
		if peer.GetLeader() {
			contact, behind = "now", "0"
		} else if peer.GetLastContact() != nil {
			contact += " ago"
		}
		rows = append(rows, []string{
			output.Safe(peer.GetName()), state, output.Safe(peer.GetRaftAddress()), behind, contact,
		})
	}
	return rows
}

func clusterJoinCommand(a *cli.App) *cobra.Command {
	var cellName string
	var nonVoter bool
	cmd := &cobra.Command{
		Use: "join NAME", Aliases: []string{"add-peer"}, Short: "Add an agent as a Raft replica",
		Long: `Add a registered agent as a replica of the control plane or of its cell, and wait
until it has caught up. It then becomes a voter, unless you pass --non-voter. The command is safe
to repeat.`,
		Example: "  fairlead cluster join control-4\n" +
			"  fairlead cluster join cell-a-4 --cell cell-a\n" +
			"  fairlead cluster join control-4 --non-voter",
		Args: cli.Arguments(false, "NAME"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			return errors.Join(cell.CheckID("NAME", args[0]), cli.CheckCell(cmd, cellName))
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			a.Notef("Adding %s to %s and waiting for it to catch up.", args[0], logOf(cellName))
			resp, err := cli.CallWithTimeout(cmd.Context(), s, max(changeTimeout, s.Timeout),
				"add "+args[0]+" to "+logOf(cellName), s.Cluster.AddPeer,
				&fairleadv1.AddPeerRequest{Cell: cellName, Name: args[0], NonVoter: nonVoter})
			if err != nil {
				return err
			}
			a.Hintf("%s", display.Command("cluster peers", display.Flag("cell", cellName)))
			p := s.Out
			if !p.Human() {
				return p.Object(resp.GetPeer().GetName(), resp.GetPeer())
			}
			return p.Section(peerColumns(),
				peerRows([]*fairleadv1.Peer{resp.GetPeer()}, resp.GetPeer().GetLastIndex()))
		}),
	}
	cli.CellFlag(cmd, &cellName, logOfCell)
	cmd.Flags().BoolVar(&nonVoter, "non-voter", false, "do not promote the replica to a voter")
	return cmd
}

func clusterLeaveCommand(a *cli.App) *cobra.Command {
	var cellName string
	var force, yes bool
	cmd := &cobra.Command{
		Use: "leave NAME", Aliases: []string{"remove-peer"}, Short: "Remove a Raft replica",
		Long: `Remove a replica from the control plane or from a cell. The request is rejected if
fewer voters than configured would remain. Add another replica first, or pass --force, which asks
for confirmation.`,
		Example: "  fairlead cluster leave control-2\n" +
			"  fairlead cluster leave cell-a-2 --cell cell-a --force --yes",
		Args: cli.Arguments(false, "NAME"),
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(cell.CheckID("NAME", args[0]), cli.CheckCell(cmd, cellName)); err != nil {
				return err
			}
			if force {
				question := fmt.Sprintf("Remove %s from %s, even if it then cannot survive another "+
					"failure?", args[0], logOf(cellName))
				if err := a.Confirm(cmd.Context(), yes, question); err != nil {
					return err
				}
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "remove "+args[0]+" from "+logOf(cellName), s.Cluster.RemovePeer,
				&fairleadv1.RemovePeerRequest{Cell: cellName, Name: args[0], Force: force})
			if err != nil {
				return err
			}
			a.Hintf("%s", display.Command("cluster peers", display.Flag("cell", cellName)))
			return a.PrintDone(s.Out, args[0], resp, "%s is no longer a replica of %s.", args[0],
				logOf(cellName))
		}),
	}
	cli.CellFlag(cmd, &cellName, logOfCell)
	cmd.Flags().BoolVar(&force, "force", false, "remove the replica even if too few voters remain")
	cli.YesFlag(cmd, &yes)
	return cmd
}

func clusterTransferCommand(a *cli.App) *cobra.Command {
	var cellName string
	cmd := &cobra.Command{
		Use: "transfer [NAME]", Short: "Transfer Raft leadership",
		Long: `Transfer leadership of the control plane or of a cell to the named voter, or to any
voter that is up to date. Requests in flight are briefly held or retried.`,
		Example: "  fairlead cluster transfer\n  fairlead cluster transfer cell-a-2 --cell cell-a",
		Args:    cli.OptionalArgument("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &fairleadv1.TransferLeadershipRequest{Cell: cellName}
			errs := []error{cli.CheckCell(cmd, cellName)}
			if len(args) == 1 {
				req.Name = args[0]
				errs = append(errs, cell.CheckID("NAME", args[0]))
			}
			if err := errors.Join(errs...); err != nil {
				return err
			}
			s, err := a.Connect(cmd, cli.RoleAdmin)
			if err != nil {
				return err
			}
			resp, err := cli.Call(cmd.Context(), s, "transfer leadership of "+logOf(cellName),
				s.Cluster.TransferLeadership, req)
			if err != nil {
				return err
			}
			if resp.GetLeader() == "" { // the new leader is not known yet
				return a.PrintDone(s.Out, "", resp, "Transferred leadership of %s.", logOf(cellName))
			}
			return a.PrintDone(s.Out, resp.GetLeader(), resp, "%s is the leader of %s.",
				output.Safe(resp.GetLeader()), logOf(cellName))
		},
	}
	cli.CellFlag(cmd, &cellName, logOfCell)
	return cmd
}

func clusterTokenCommand(a *cli.App) *cobra.Command {
	role, lifetime := cli.NewEnum("", agentconfig.AgentRoles()), cli.NewDuration(time.Hour)
	var cellName, name string
	cmd := &cobra.Command{
		Use: "token --role ROLE", Short: "Create a single-use join token for an agent",
		Long: `Create and print a join token. An agent that starts with the token in
--join-token-file gets its certificate from the control plane.

The token is valid for one agent of the given role, for a limited time. It identifies the
cluster's certificate authority, so the agent cannot be tricked into joining another cluster.`,
		Example: "  fairlead cluster token --role gateway\n" +
			"  fairlead cluster token --role cell --cell cell-a --name cell-a-4 --lifetime 10m -o json",
		Args: cli.Arguments(false),
		PreRunE: func(_ *cobra.Command, _ []string) error {
			return checkToken(role.Value, cellName, name, lifetime.Value)
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			resp, err := cli.Call(cmd.Context(), s, "create the token", s.Cluster.CreateJoinToken,
				&fairleadv1.CreateJoinTokenRequest{
					Role: agentRole(role.Value), Cell: cellName, Name: name, Lifetime: durationpb.New(lifetime.Value),
				})
			if err != nil {
				return err
			}
			p := s.Out
			if !p.Human() {
				return p.Object(resp.GetToken(), resp)
			}
			a.Notef("The token cannot be shown again. It is valid until %s.", a.TimeWithAge(resp.GetExpireTime()))
			a.Hintf("save the token in a file with mode 0600, and run: %s",
				display.Command("agent --name NAME --join-token-file FILE --control HOST:PORT",
					display.Flag("role", role.Value)))
			return p.Text(resp.GetToken())
		}),
	}
	cmd.Flags().Var(role, "role",
		"role of the agent: "+strings.Join(agentconfig.AgentRoles(), ", ")+" (required)")
	cli.CellFlag(cmd, &cellName, "`cell` that the agent will belong to (required for the cell role)")
	cmd.Flags().StringVar(&name, "name", "",
		"`name` of the only agent that may use the token (default: any agent)")
	cmd.Flags().Var(lifetime, "lifetime", "how long the token is valid, from 1m to 24h")
	return cmd
}

// The API's limits on a join token's lifetime.
const (
	tokenLifetimeMin = time.Minute
	tokenLifetimeMax = 24 * time.Hour
)

// checkRole validates an agent's --role and --cell.
func checkRole(role, cellName string) error {
	var errs []error
	if role == "" {
		errs = append(errs, &cell.FieldError{
			Field: "--role", Problem: "is missing", Remedy: "use " + cli.CommaList(agentconfig.AgentRoles()),
		})
	}
	if role == "cell" {
		_, err := cell.ParseCellID("--cell", cellName)
		errs = append(errs, err)
	} else if cellName != "" {
		errs = append(errs, cell.Invalidf("--cell", "omit the flag, or give --role cell",
			"applies only to the cell role"))
	}
	return errors.Join(errs...)
}

// checkToken returns all errors in the flags of a join token.
func checkToken(role, cellName, name string, lifetime time.Duration) error {
	errs := []error{checkRole(role, cellName)}
	if name != "" {
		errs = append(errs, cell.CheckID("--name", name))
	}
	if lifetime < tokenLifetimeMin || lifetime > tokenLifetimeMax {
		errs = append(errs, cell.Invalidf("--lifetime", "use a duration such as 1h",
			"is %v, outside %v to %v", lifetime, tokenLifetimeMin, tokenLifetimeMax))
	}
	return errors.Join(errs...)
}

func agentRole(name string) fairleadv1.AgentRole {
	return fairleadv1.AgentRole(fairleadv1.AgentRole_value["AGENT_ROLE_"+strings.ToUpper(name)])
}

func clusterUpgradeCommand(a *cli.App) *cobra.Command {
	var level int
	var dryRun, yes bool
	cmd := &cobra.Command{
		Use: "upgrade", Short: "Raise the cluster's feature level",
		Long: `Raise the cluster's feature level after all agents run the new release. By default
the command selects the highest level that all recently seen agents support.

Agents of older releases can no longer run in the cluster afterwards. The change cannot be undone,
so the command asks for confirmation.`,
		Example: "  fairlead cluster upgrade --dry-run\n  fairlead cluster upgrade --level 2 --yes",
		Args:    cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("level") && level < 1 {
				return failure.Usagef("use a level that fairlead cluster get shows",
					"--level is %d, below 1", level)
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			return upgrade(cmd.Context(), a, s, s.Out, int32(min(level, 1<<20)), dryRun, yes)
		}),
	}
	cmd.Flags().IntVar(&level, "level", 0,
		"feature `level` (default: the highest that all agents support)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would happen without changing anything")
	cli.YesFlag(cmd, &yes)
	return cmd
}

func upgrade(
	ctx context.Context, a *cli.App, s *cli.Session, p *output.Printer, level int32, dryRun, yes bool,
) error {
	c, err := cli.Call(ctx, s, "get the cluster", s.Cluster.GetCluster, &fairleadv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	if level == 0 {
		level = max(c.GetFeatureLevelMax(), c.GetFeatureLevel())
	}
	done := &fairleadv1.SetFeatureLevelResponse{Level: level}
	name := strconv.Itoa(int(level))
	if level == c.GetFeatureLevel() {
		return a.PrintDone(p, name, done, "The feature level is already %d.", level)
	}
	if dryRun {
		return a.PrintDone(p, name, done,
			"Dry run: the feature level would rise from %d to %d. Nothing was changed.",
			c.GetFeatureLevel(), level)
	}
	question := fmt.Sprintf("Raise the feature level of %s from %d to %d? This cannot be undone.",
		output.Safe(c.GetClusterId()), c.GetFeatureLevel(), level)
	if err := a.Confirm(ctx, yes, question); err != nil {
		return err
	}
	resp, err := cli.Call(ctx, s, "raise the feature level", s.Cluster.SetFeatureLevel,
		&fairleadv1.SetFeatureLevelRequest{Level: level})
	if err != nil {
		return err
	}
	return a.PrintDone(p, name, resp, "The feature level is %d.", resp.GetLevel())
}
