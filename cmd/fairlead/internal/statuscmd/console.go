package statuscmd

import (
	"context"
	"fmt"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/dataplane/signin"
)

// ConsoleCommand returns fairlead console.
func ConsoleCommand(a *cli.App) *cobra.Command {
	return a.AdminCommand(cli.Spec{
		Use: "console", Short: "Print a sign-in link for the web console",
		Long: `Print a link that opens the web console, signed in with this command's API key. The
link does not contain the key, but anyone who has it can use it for five minutes.

An API key with the operate or admin scope sees the whole cluster. A tenant's key with the read
scope sees only that tenant.`,
		Example: "  fairlead console\n  fairlead console --as acme",
		Run: func(ctx context.Context, s *cli.Session) error {
			link, err := consoleLink(ctx, s)
			if err != nil {
				return err
			}
			if !s.Out.Human() {
				return s.Out.Object(link, &structpb.Struct{
					Fields: map[string]*structpb.Value{"url": structpb.NewStringValue(link)},
				})
			}
			s.Notef("Open this link within %.0f minutes:", signin.LinkLifetime.Minutes())
			_, err = fmt.Fprintln(a.Out, link)
			return err
		},
	})
}

func consoleLink(ctx context.Context, s *cli.Session) (string, error) {
	links := connect.NewClient[emptypb.Empty, wrapperspb.StringValue](
		s.Conn.HTTP, s.Conn.URL+signin.PathLink, s.Conn.Options...)
	answer, err := cli.Call(ctx, s, "get a link to the console", links.CallUnary,
		connect.NewRequest(&emptypb.Empty{}))
	switch {
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return "", failure.New(failure.Failed, s.Target.Addr+" does not serve the console").
			Because("the server has console.off set")
	case err != nil:
		return "", err
	case strings.HasPrefix(answer.Msg.GetValue(), "/"):
		return s.Target.Addr + answer.Msg.GetValue(), nil
	}
	return answer.Msg.GetValue(), nil
}
