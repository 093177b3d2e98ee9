package main

import (
	"context"
	"fmt"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/fairlead/fairlead/cmd/fairlead/failure"
	"github.com/fairlead/fairlead/dataplane/signin"
)

func (a *app) consoleCommand() *cobra.Command {
	return &cobra.Command{
		Use: "console", Short: "Print a link that signs in to the console",
		Long: `Console prints a link that opens the console in a browser, signed in with this command's key.
The link works for five minutes, for whoever has it. It does not contain the key.

A key with the scope operate or admin sees the whole cluster. A tenant's key with the scope read
sees that tenant alone.`,
		Example: "  fairlead console\n  fairlead console --as acme",
		Args:    arguments(false),
		RunE: a.online(roleAdmin, func(cmd *cobra.Command, _ []string, s *session) error {
			link, err := consoleLink(cmd.Context(), s)
			if err != nil {
				return err
			}
			if !s.out.Human() {
				return s.out.Object(link, &structpb.Struct{
					Fields: map[string]*structpb.Value{"url": structpb.NewStringValue(link)},
				})
			}
			a.sayf("Open this link within %.0f minutes:", signin.LinkLifetime.Minutes())
			_, err = fmt.Fprintln(a.out, link)
			return err
		}),
	}
}

func consoleLink(ctx context.Context, s *session) (string, error) {
	links := connect.NewClient[emptypb.Empty, wrapperspb.StringValue](
		s.conn.HTTP, s.conn.URL+signin.PathLink, s.conn.Options...)
	answer, err := call(ctx, s, "get a link to the console", links.CallUnary,
		connect.NewRequest(&emptypb.Empty{}))
	switch {
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return "", &failure.Problem{
			Code: failure.Failed, What: s.id.addr + " serves no console",
			Why: "it has console.off set, or runs an older release",
		}
	case err != nil:
		return "", err
	case strings.HasPrefix(answer.Msg.GetValue(), "/"):
		return s.id.addr + answer.Msg.GetValue(), nil
	}
	return answer.Msg.GetValue(), nil
}
