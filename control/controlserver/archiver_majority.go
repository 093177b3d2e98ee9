package controlserver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/copies"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
	"github.com/fairlead/fairlead/proto/wire"
)

// This file makes a cell's last records as durable as the log entry that deletes the cell. The
// leader has copied them, and asks the other voters to copy them from it.

// spreadTimeout limits one wait for the voters, which keep what they have copied by then.
const spreadTimeout = 10 * time.Second

// spreadLastHours returns a rejection unless a majority of the voters has the cells' records.
func (s *Server) spreadLastHours(ctx context.Context, v state.View, ids []cell.ID) error {
	self := command.Agent{Role: command.RoleControl}
	voters, errVoters := registry{s}.votersOf(ctx, self, state.Cell{})
	held, err := s.cfg.Archive.Copies()
	if err := cmp.Or(errVoters, err); err != nil || len(voters) <= 1 {
		return err
	}
	wanted := copies.Group(ofCells(held, ids))

	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	obstacles := make(chan string, len(voters))
	for _, voter := range voters {
		asking.Go(func() { obstacles <- s.askToCopy(ctx, v, voter.Name, ids, wanted) })
	}

	var lacking []string
	holders := 0
	for range voters {
		if obstacle := <-obstacles; obstacle != "" {
			lacking = append(lacking, obstacle)
		} else {
			holders++
		}
		if holders > len(voters)/2 {
			return nil
		}
	}

	slices.Sort(lacking)
	return rejection.New(connect.CodeFailedPrecondition, &pb.Rejection{
		Reason: reasonRecords, Field: "name", RetryAfter: durationpb.New(retryAfter),
		Message: fmt.Sprintf("%s was not deleted, because its cost and SLO records are on only %d of "+
			"%d control agents (%s): try again, or stop the cell's agents to accept that",
			ids[0], holders, len(voters), strings.Join(lacking, "; ")),
	})
}

// askToCopy has a voter copy the cells' records. It returns why the voter lacks some, or "".
func (s *Server) askToCopy(
	ctx context.Context, v state.View, name command.AgentName, ids []cell.ID, wanted [][]copies.Copy,
) (obstacle string) {
	if name == s.cfg.Name || len(wanted) == 0 {
		return ""
	}
	agent, registered := v.Agent(name)
	if !registered {
		return string(name) + " has not registered"
	}

	// A voter that is busy with other records, as on a new disk, may have these already.
	peer := &remoteHours{replica: s.cfg.Dialer.Replica(agent)}
	before, err := peer.ListHours(ctx, false)
	if err != nil {
		return fmt.Sprintf("%s: %v", name, err)
	}

	copying, cancel := context.WithTimeout(ctx, spreadTimeout/2)
	defer cancel()
	peer.retiring = wire.Strings(ids)
	after, err := peer.ListHours(copying, false)

	has := copies.Index{}
	has.Add(slices.Concat(before.Copies, after.Copies)...)
	left := len(slices.DeleteFunc(slices.Clone(wanted), has.Covers))
	if left == 0 {
		return ""
	}

	obstacle = fmt.Sprintf("%s lacks %s", name, display.Count(left, "hour", "hours"))
	if err != nil {
		obstacle += ": " + err.Error()
	}
	return obstacle
}

// CopyRetiring copies the leader's records of cells that it is about to delete.
func (s *Server) CopyRetiring(ctx context.Context, names []string) error {
	if s.cfg.Archive == nil || s.cfg.Group == nil {
		return errNoArchive
	}
	v := s.machine.View()
	name, _ := s.cfg.Group.Leader()
	leader, known := v.Agent(command.AgentName(name))
	if !known {
		return errNoContact("this control agent does not know its leader")
	}

	holder := hourHolder{HourSource: &remoteHours{replica: s.cfg.Dialer.Replica(leader)}}
	listing, err := holder.ListHours(ctx, false)
	if err != nil {
		return err
	}

	survey := &hourSurvey{view: v, offers: HourOffers{}}
	survey.addOffers(holder, ofCells(listing.Copies, names))
	return s.archiver.pull(ctx, survey)
}

// ofCells removes the copies of all other cells.
func ofCells[Name ~string](all []copies.Copy, names []Name) []copies.Copy {
	return slices.DeleteFunc(all, func(c copies.Copy) bool {
		return !slices.Contains(names, Name(c.Cell))
	})
}
