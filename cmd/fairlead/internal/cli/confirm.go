package cli

import (
	"bufio"
	"context"
	"errors"
	"io"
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

	line, err := a.ask(ctx, question)
	return judgeAnswer(ctx, line, err)
}

// ConfirmIfWatched is like Confirm, for an action that scripts take without --yes. A script may have
// a terminal that nobody watches, so it returns nil if there is no answer within AnswerWithin.
func (a *App) ConfirmIfWatched(ctx context.Context, question string) error {
	ctx, cancel := WithWaitTimeout(ctx, a.AnswerWithin)
	defer cancel()

	line, err := a.ask(ctx, question)
	if line == "" && errors.Is(err, io.EOF) {
		// A script's terminal may have no input. A person who pressed Ctrl-D can still interrupt.
		<-ctx.Done()
		err = context.Cause(ctx)
	}

	if line == "" && errors.Is(err, ErrWaitTimeout) {
		a.Rawf("no answer\n")
		return nil
	}
	return judgeAnswer(ctx, line, err)
}

func (a *App) ask(ctx context.Context, question string) (line string, err error) {
	a.Rawf("%s [y/N] ", output.SafeText(question))
	return bufio.NewReader(ContextReader(ctx, a.In)).ReadString('\n')
}

// judgeAnswer returns nil if the line says yes. err is the error of reading it.
func judgeAnswer(ctx context.Context, line string, err error) error {
	if word := strings.ToLower(strings.TrimSpace(line)); word == "y" || word == "yes" {
		return nil
	}
	if ctx.Err() != nil {
		return err
	}

	return failure.New(failure.Refused, "nothing was changed").
		Because("the action was not confirmed")
}

// AtTerminal reports whether the process runs in the foreground, and no standard stream is
// redirected. A command that scripts run without --yes may ask a question only then.
func (a *App) AtTerminal() bool {
	file, isFile := a.In.(*os.File)
	canRead := !isFile || (term.IsTerminal(int(file.Fd())) && inForeground(file))
	return a.Interactive && a.OutIsTerminal && canRead
}
