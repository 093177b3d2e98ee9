package statusservice

import (
	"strings"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/wire"
)

// fullDisksText says whose disks make the cell reject new jobs.
func fullDisksText(disk *pb.DiskStatus) string {
	if len(disk.GetFullReplicas()) == 0 {
		return "its leader's disk is full"
	}
	return "the disk is full on " + strings.Join(disk.GetFullReplicas(), ", ")
}

// fullMinority reports the followers with full disks in a cell that still accepts jobs.
func (s *Service) fullMinority(disk *pb.DiskStatus) (all []*pb.Problem) {
	if disk.GetFull() {
		return nil
	}
	for _, name := range disk.GetFullReplicas() {
		p := problem.Of(problem.Overload, problem.Warning, &pb.ProblemSubject{
			Cell: s.cfg.Cell, Agent: name,
			Detail: "the cell accepts jobs only while a majority has space; free some",
		})
		p.Name = problem.FullReplicas
		all = append(all, p)
	}
	return all
}

// damagedPayloads reports the payloads that the cell's only disk has recently lost. Each job that
// has failed gets a problem, and the other payloads share one.
func (s *Service) damagedPayloads() (all []*pb.Problem) {
	others := &pb.ProblemSubject{
		Cell:   s.cfg.Cell,
		Detail: "such a job fails when it is due to run, unless it has finished; check the disk",
	}
	for _, d := range s.replica.DamagedPayloads() {
		if d.Lane.Tenant == "" {
			others.Count++
			continue
		}
		all = append(all, problem.Of(problem.DamagedPayloads, problem.Warning, &pb.ProblemSubject{
			Cell: s.cfg.Cell, Tenant: string(d.Lane.Tenant), Class: wire.Class(d.Lane.Class),
			JobId:  d.Job.String(),
			Detail: "job " + d.Job.String() + " has failed: submit it again, and check the disk",
		}))
	}

	if others.Count > 0 {
		all = append(all, problem.Of(problem.DamagedPayloads, problem.Warning, others))
	}
	return all
}
