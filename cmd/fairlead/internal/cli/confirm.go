package cli

import (
	"bufio"
	"context"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// Confirm asks the user to confirm a destructive action. It returns nil if --yes was given or the
// answer is yes. Without a terminal, it returns a usage error.
func (a *App) Confirm(ctx context.Context, yes bool, question string) error {
	if yes {
		return nil
	}
	if !a.Interactive {
		return failure.Usagef("pass --yes to confirm",
			"%s Cannot ask for confirmation without a terminal", question)
	}

	a.Rawf("%s [y/N] ", output.SafeText(question))
	line, err := bufio.NewReader(ContextReader(ctx, a.In)).ReadString('\n')
	if word := strings.ToLower(strings.TrimSpace(line)); word == "y" || word == "yes" {
		return nil
	}
	if ctx.Err() != nil {
		return err
	}

	return failure.New(failure.Refused, "nothing was changed").
		Because("the action was not confirmed")
}

// AtTerminal reports whether no standard stream is redirected. A command that scripts run without
// --yes may ask a question only then.
func (a *App) AtTerminal() bool {
	file, isFile := a.In.(*os.File)
	inRedirected := isFile && !term.IsTerminal(int(file.Fd()))
	return a.Interactive && a.OutIsTerminal && !inRedirected
}
