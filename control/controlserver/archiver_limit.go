package controlserver

import (
	"fmt"
	"time"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// This file reports how full the archive is, and says when it may evict a record's only copy.

const (
	// archiveWarnPercent is the part of cost-copies-bytes-max from which the summary warns.
	archiveWarnPercent = 80
	// archiveFailuresMin is the number of consecutive failed pulls from which it warns. One fails
	// whenever an agent stops during a transfer.
	archiveFailuresMin = 2
)

// CostCopies describes a control agent's copies of the cells' hourly records.
type CostCopies struct {
	Bytes, BytesMax int64
	// Failure is set while records cannot be copied, or are being evicted.
	Failure error
}

// CostCopies describes this agent's copies, whether it leads or not.
func (s *Server) CostCopies() (status CostCopies) {
	if s.cfg.Archive != nil {
		status.Bytes, status.BytesMax = s.cfg.Archive.Space()
	}

	a := s.archiver
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failures >= archiveFailuresMin {
		status.Failure = a.failure
	}
	return status
}

func (c CostCopies) problems(agent string) []*pb.Problem {
	subject := &pb.ProblemSubject{Agent: agent}
	p := problem.Of(problem.CostCopies, problem.Warning, subject)

	switch percent := 100 * c.Bytes / max(1, c.BytesMax); {
	case c.Failure != nil:
		p.Name, p.Summary = "failing", "The control plane cannot keep all cost records."
		subject.Detail = c.Failure.Error()
	case percent >= archiveWarnPercent:
		p.Summary = fmt.Sprintf("The copies of the cost records use %d %% of their limit.", percent)
		subject.Detail = "raise cost-copies-bytes-max before hours are evicted"
	default:
		return nil
	}
	return []*pb.Problem{p}
}

func (a *archiver) noteResult(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failure = err
	a.failures++
	if err == nil {
		a.failures = 0
	}
}

// knowsCells reports whether this agent's state has all cells. A restarted agent replays its log
// only once it has a leader, and can seem current between two batches of entries.
func (a *archiver) knowsCells() bool {
	current := true
	if group := a.server.cfg.Group; group != nil {
		leader, _ := group.Leader()
		stats := group.Stats()
		current = leader != "" && stats.AppliedIndex >= stats.CommitIndex
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if !current {
		a.currentSince = time.Time{}
	} else if a.currentSince.IsZero() {
		a.currentSince = time.Now()
	}
	return current && time.Since(a.currentSince) >= archiveInterval
}

// heardAllCells reports whether there are cells, and each of them has listed its records.
func (survey *hourSurvey) heardAllCells() bool {
	for _, heard := range survey.cells {
		if heard.err != nil {
			return false
		}
	}
	return len(survey.cells) > 0
}
