package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/moveview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// evacuation tracks the migrations out of a cell. The zero value tracks nothing.
type evacuation struct {
	session *cli.Session
	cell    string
	seen    []*pb.Migration // from the last refresh
}

// refresh fetches the active migrations. On error it keeps the previous ones, because the wait for
// the cell reports errors.
func (e *evacuation) refresh(ctx context.Context) {
	if e.session == nil {
		return
	}
	req := &pb.ListMigrationsRequest{Live: true, Cell: e.cell, PageSize: cli.PageSizeMax}
	resp, err := cli.Call(ctx, e.session, "list the migrations of "+e.cell,
		e.session.Migrations.ListMigrations, req)
	if err != nil {
		return
	}
	e.seen = nil
	for _, m := range resp.GetMigrations() {
		if m.GetSource() == e.cell {
			e.seen = append(e.seen, m)
		}
	}
}

// summary refreshes the migrations and lists them as the end of a status line.
func (e *evacuation) summary(ctx context.Context) string {
	e.refresh(ctx)
	var parts []string
	for _, m := range e.seen {
		text := output.Safe(m.GetTenant()) + " " + moveview.State(m.GetState())
		if m.GetHeld() != "" {
			text += ", held: " + output.Safe(m.GetHeld())
		}
		parts = append(parts, text)
	}
	if len(parts) == 0 {
		return ""
	}
	return "; migrating: " + strings.Join(parts, "; ")
}

// draw returns a function that draws a progress bar for each migration, or nil for the zero value.
func (e *evacuation) draw() func(context.Context) []string {
	if e.session == nil {
		return nil
	}
	return func(context.Context) []string {
		lines := make([]string, 0, len(e.seen))
		for _, m := range e.seen {
			steps := moveview.Steps(e.session.Now(), m)
			line := fmt.Sprintf("  %-*s %s  %s",
				moveview.NameWidth, output.Cut(output.Safe(m.GetTenant()), moveview.NameWidth),
				moveview.Bar(moveview.Done(steps)), "to "+output.Safe(m.GetTarget())+", "+moveview.Line(m))
			lines = append(lines, line)
		}
		return lines
	}
}
