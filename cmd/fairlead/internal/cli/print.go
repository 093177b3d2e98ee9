package cli

import (
	"os"

	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// Deleted reports the deletion of the command's argument, which is an object of the given kind.
func (s *Session) Deleted(kind string, resp proto.Message) error {
	s.Notef("Deleted %s %s.", kind, s.Arg)
	return s.Out.Result(s.Arg, resp)
}

// LiveScreen returns the screen for a live view. It draws only on a terminal and in a
// human-readable format.
func (a *App) LiveScreen(p *output.Printer) live.Screen {
	s := live.Screen{Talk: a.Err, Plain: os.Getenv("NO_COLOR") != ""}
	if p.Human() && a.OutIsTerminal && os.Getenv("TERM") != "dumb" {
		s.Out = a.Out
		if term.IsTerminal(int(os.Stdin.Fd())) {
			s.In = a.In
		}
	}
	return s
}

// Width returns the width of the terminal, or 0 if standard output is not a terminal.
func (a *App) Width() int {
	if w, _, err := term.GetSize(int(os.Stdout.Fd())); err == nil && a.OutIsTerminal {
		return w
	}
	return 0
}
