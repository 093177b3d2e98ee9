package controlserver

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// kill makes a cell fail every call. Its agent goes on registering, but without a log.
func (c *cluster) kill(id cell.ID) {
	f := c.dialer.cell(id)
	f.set(func() { f.fail, f.voters = errors.New("connection refused"), nil })
}

// registerCell registers an agent of a cell with the given state, and returns the response.
func (c *cluster) registerCell(
	name command.AgentName, id cell.ID, address string, req *pb.RegisterRequest,
) *pb.RegisterResponse {
	c.t.Helper()
	req.Agent = &pb.Agent{
		Name: string(name), Role: pb.AgentRole(command.RoleCell), Cell: string(id),
		ApiAddress: address + ":443", RaftAddress: address + ":444", Version: "v1",
		FeatureLevelMax: int32(command.FeatureLevelMax()),
	}
	resp, err := c.Registry().Register(asPeer(c.t.Context(), command.RoleCell, name, id), req)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func TestPlacementCheckReportsADeadCell(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.moves()
		c.kill("west")
		resp, err := c.Placement().CheckPlacement(c.ctx, &pb.CheckPlacementRequest{})
		if found := resp.GetFindings(); err != nil || len(found) == 0 ||
			found[0].GetKind() != "cell_down" || found[0].GetCell() != "west" {
			t.Errorf("findings %v, error %v", found, err)
		}
	})
}

func TestOperationsThatNeedADeadCellAdviseAbandoningIt(t *testing.T) {
	for _, dead := range []cell.ID{"east", "west"} {
		inCluster(t, func(t *testing.T, c *cluster) {
			m := c.moves()
			id := c.startMove("ash", "west").GetId()
			before := c.drive(m, id, eventsUntilRamping()...)
			c.kill(dead)
			errs := map[string]error{}
			for _, action := range []pb.MigrationAction{
				pb.MigrationAction_MIGRATION_ACTION_ABORT,
				pb.MigrationAction_MIGRATION_ACTION_REVERSE,
				pb.MigrationAction_MIGRATION_ACTION_COMPLETE,
			} {
				_, errs[action.String()] = c.Migrations().ControlMigration(c.ctx,
					&pb.ControlMigrationRequest{Id: id, Action: action})
			}
			_, errs["evacuate"] = c.CellService().EvacuateCell(c.ctx,
				&pb.EvacuateCellRequest{Name: string(dead)})
			_, errs["delete"] = c.CellService().DeleteCell(c.ctx,
				&pb.DeleteCellRequest{Name: string(dead)})
			for name, err := range errs {
				if r := rejection.From(err); r.GetReason() != "CELL_DOWN" ||
					!strings.Contains(r.GetMessage(), "fairlead cell abandon "+string(dead)) {
					t.Errorf("%s without %s: %v", name, dead, err)
				}
			}
			if after, _ := m.Record(before.ID); after.Generation != before.Generation {
				t.Errorf("the migration changed to %v", after.State)
			}
		})
	}
}

func TestAbandonCell(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		m := c.moves()
		c.tenantIn("oak", &pb.PlacementRules{Cell: "east"})
		id := c.startMove("ash", "west").GetId()
		c.drive(m, id, eventsUntilRamping()...)
		abandon := func(dryRun bool) (*pb.AbandonCellResponse, error) {
			return c.CellService().AbandonCell(c.ctx,
				&pb.AbandonCellRequest{Name: "east", DryRun: dryRun})
		}
		if _, err := abandon(false); rejection.From(err).GetReason() != "CELL_ALIVE" {
			t.Fatalf("abandoning a live cell: %v", err)
		}

		c.kill("east")
		c.advance(15 * time.Second)
		index := c.machine.View().Index()
		plan, err := abandon(true)
		if err != nil || c.machine.View().Index() != index ||
			strings.Join(plan.GetTenants(), " ") != "oak" ||
			len(plan.GetMigrations()) != 1 ||
			plan.GetMigrations()[0].GetOutcome() != string(migrate.OutcomeCopy) {
			t.Fatalf("dry run: %v, %v", plan, err)
		}
		for range 2 {
			if _, err := abandon(false); err != nil {
				t.Fatal(err)
			}
		}
		c.advance(5 * time.Second)
		for _, tenant := range []cell.TenantID{"ash", "oak"} {
			if home, _ := homeOf(c.machine.View(), tenant); home != "west" ||
				c.dialer.cell("west").tenant(tenant) == nil {
				t.Errorf("%s is in %q, or west did not receive it", tenant, home)
			}
		}
		c.drive(m, id, migrate.Event{Kind: migrate.EventEnd})
		c.checkFenced("east")
	})
}

// checkFenced checks that an abandoned cell's old agent is fenced, also after the cell was deleted
// and created again, and that the same agent can start over with an empty disk.
func (c *cluster) checkFenced(id cell.ID) {
	c.t.Helper()
	name := command.AgentName(id + "-a")
	returns := func(when string) {
		c.t.Helper()
		old := &pb.RegisterRequest{LogOpen: true, Leader: true}
		if !c.registerCell(name, id, "old", old).GetAbandoned() {
			c.t.Errorf("the old agent is not fenced %s", when)
		}
		if a, _ := c.machine.View().Agent(name); a.APIAddress == "old:443" {
			c.t.Errorf("the old agent is registered %s", when)
		}
	}
	returns("after the abandonment")
	_, err := c.CellService().DeleteCell(c.ctx,
		&pb.DeleteCellRequest{Name: string(id)})
	if err != nil {
		c.t.Fatal(err)
	}
	_, err = c.CellService().CreateCell(c.ctx,
		&pb.CreateCellRequest{Name: string(id), Replicas: 1})
	if err != nil {
		c.t.Fatal(err)
	}
	returns("in a new cell of the same name")
	received := c.registerCell(name, id, "new", &pb.RegisterRequest{})
	again := c.registerCell(name, id, "new", &pb.RegisterRequest{
		CellIncarnation: received.GetCellIncarnation(),
	})
	if _, ok := c.machine.View().Agent(name); !ok || received.GetAbandoned() ||
		again.GetRaftBarred() != "" {
		c.t.Errorf("an empty agent received %v, then %v", received, again)
	}
	returns("beside a new agent of the same name")
}

func TestAgentWithoutAVotersLogIsBarred(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		for name, agent := range map[command.AgentName]struct{ address, want string }{
			"east-a": {"east-a", "voter east-a has lost its log"},
			"east-b": {"east-a", "the Raft address east-a:444 belongs to voter east-a"},
			"east-c": {"east-c", ""},
		} {
			resp := c.registerCell(name, "east", agent.address, &pb.RegisterRequest{})
			if resp.GetRaftBarred() != agent.want {
				t.Errorf("%s is barred for %q, want %q", name, resp.GetRaftBarred(), agent.want)
			}
		}
	})
}
