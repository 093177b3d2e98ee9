package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// FollowOutageMax is how long polls may fail before a wait for a migration gives up. The control
// plane elects a leader in far less time.
const FollowOutageMax = time.Minute

// followMigration polls a migration until done returns true. It returns the last known state, even
// on error. It passes each new state to onChange or, if that is nil, shows it on standard error.
func followMigration(
	ctx context.Context, s *cli.Session, every time.Duration, m *pb.Migration,
	done func(*pb.Migration) bool, onChange func(*pb.Migration) error,
) (*pb.Migration, error) {
	b := newStatusArea(s.App)
	if onChange == nil {
		onChange = func(m *pb.Migration) error {
			_, failing := moveview.Blocked(m)
			b.show(moveview.Change(m)+failing, output.Safe(m.GetTenant())+": "+moveview.Waiting(m),
				moveview.Lines(s.Now(), m))
			return nil
		}
	}
	good, generation, blocked := s.Now(), uint64(0), ""
	refresh := func() error {
		resp, err := cli.Call(ctx, s, "get the migration "+m.GetId(), s.Migrations.GetMigration,
			&pb.GetMigrationRequest{Id: m.GetId()})
		switch {
		case err == nil:
			m, good = resp.GetMigration(), s.Now()
		case context.Cause(ctx) != nil:
			return context.Cause(ctx)
		case !transient(errors.Unwrap(err)) || s.Now().Sub(good) > FollowOutageMax:
			return err
		default:
			b.note("unanswered",
				output.Safe(m.GetTenant())+": the control plane is not responding; retrying: "+
					failure.Explain(err).Why)
		}
		return nil
	}
	first := true
	err := cli.Poll{Interval: every}.Until(ctx, func() (bool, error) {
		if !first {
			if err := refresh(); err != nil {
				return false, err
			}
		}
		_, failing := moveview.Blocked(m)
		if first || m.GetGeneration() != generation || failing != blocked {
			generation, blocked = m.GetGeneration(), failing
			if err := onChange(m); err != nil {
				return false, err
			}
		}
		first = false
		return done(m), nil
	})
	return m, err
}

// drawnWidth is the width to use if the terminal does not report one.
const drawnWidth = 100

// statusArea shows a changing status on standard error. On a terminal it redraws in place.
// Otherwise it prints a line for each change, and an occasional line in between.
type statusArea struct {
	app     *cli.App
	drawn   int    // the number of lines on the terminal
	change  string // the last change that was printed
	printed time.Time
}

func newStatusArea(a *cli.App) *statusArea { return &statusArea{app: a} }

// show draws lines on a terminal. Otherwise it prints line if change is new or nothing was printed
// for a while.
func (b *statusArea) show(change, line string, lines []string) {
	if !b.app.Interactive {
		if change != b.change || b.app.Now().Sub(b.printed) >= cli.ProgressLogInterval {
			b.print(change, line)
		}
		return
	}
	b.change = change
	width := drawnWidth
	if w, _, err := term.GetSize(int(os.Stderr.Fd())); err == nil && w > 1 {
		width = w
	}
	var text strings.Builder
	if b.drawn > 0 {
		fmt.Fprintf(&text, "\x1b[%dA", b.drawn)
	}
	text.WriteString("\r\x1b[J")
	for _, l := range lines { // a wrapped line would count as two
		text.WriteString(output.Cut(l, width-1) + "\n")
	}
	b.drawn = len(lines)
	b.app.Rawf("%s", text.String())
}

// note prints a line once per change, below the drawn lines, which are left in place.
func (b *statusArea) note(change, line string) {
	if change != b.change {
		b.print(change, line)
	}
	b.drawn = 0
}

func (b *statusArea) print(change, line string) {
	b.change, b.printed = change, b.app.Now()
	b.app.Notef("%s  %s", b.printed.UTC().Format(time.TimeOnly), line)
}
