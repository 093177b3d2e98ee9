package clustercmd

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// autopilotModes lists the modes in the order of the API's enum.
func autopilotModes() []string { return []string{"off", "propose", "on"} }

func clusterAutopilotCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "autopilot [off|propose|on]", Short: "Show or set how tenants are moved automatically",
		Long: `Show the autopilot's mode, the whales, the spare cells and the proposed migrations.
If a whale or an uneven cell needs you, show the reason and the next command. With an argument,
set the mode first:

  off      do not look for whales or unbalanced cells
  propose  report them; "fairlead placement apply" starts the migrations
  on       also move whales to spare cells, return them when they shrink, and rebalance

A whale is a tenant that has outgrown its pooled cell. A spare is an empty dedicated cell without a
tenant or organization label. Migrations that have started continue in every mode.

Requires an API key with the operate scope.`,
		Example: "  fairlead cluster autopilot\n  fairlead cluster autopilot on\n" +
			"  fairlead cluster autopilot -o json",
		Args:     cli.OptionalArgument("MODE"),
		Complete: cli.FirstArguments(1, cli.CompleteWords(autopilotModes()...)),
		Check: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 && !slices.Contains(autopilotModes(), args[0]) {
				return failure.Usagef("use off, propose or on", "%.40q is not an autopilot mode", args[0])
			}
			return nil
		},
		Run: func(ctx context.Context, s *cli.Session) error {
			m, err := callAutopilot(ctx, s, s.Args)
			if err != nil {
				return err
			}
			automatic := m.GetMode() == pb.AutopilotMode_AUTOPILOT_MODE_ON
			if s.Out.Human() && len(m.GetProposals()) > 0 && !automatic {
				s.Hintf("fairlead placement apply")
			}
			return s.Out.Result(cli.AutopilotMode(m), m, cli.AutopilotFields(m, rowsMax(s)))
		},
	})
}

// callAutopilot returns the autopilot's status, after setting the mode if args has one.
func callAutopilot(ctx context.Context, s *cli.Session, args []string) (*pb.Autopilot, error) {
	if len(args) == 0 {
		resp, err := cli.Call(ctx, s, "get the autopilot's status", s.Placement.GetAutopilot,
			&pb.GetAutopilotRequest{})
		return resp.GetAutopilot(), err
	}
	mode := pb.AutopilotMode(1 + slices.Index(autopilotModes(), args[0]))
	resp, err := cli.Call(ctx, s, "set the autopilot's mode", s.Placement.SetAutopilot,
		&pb.SetAutopilotRequest{Mode: mode})
	return resp.GetAutopilot(), err
}
