package cli

import (
	"bufio"
	"context"
	"strings"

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
